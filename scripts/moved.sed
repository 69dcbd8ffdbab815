# Filters the report of apidiff. No other module can name a type under internal/, so its package may
# move to another folder there. A line is dropped only if such a move is the whole change.
/: changed from (.*) to \1$/b
h
s#(github\.com/weirhq/weir/internal/)([a-z0-9]+/)*#\1#g
/: changed from (.*) to \1$/d
g
