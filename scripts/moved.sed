# Filters the report of apidiff. No other module can name a type under internal/, so its package may
# move to another folder there. A line is dropped only if such a move is the whole change.
# Nor can a module import a program, such as these two that are now part of bench.
\#^- package github\.com/weirhq/weir/chaos/cmd/(bench|quota): removed$#d
/: changed from (.*) to \1$/b
h
s#(github\.com/weirhq/weir/internal/)([a-z0-9]+/)*#\1#g
/: changed from (.*) to \1$/d
g
