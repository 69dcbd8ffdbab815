package lua

import (
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
)

// Command is a script with what follows its hash in EVALSHA.
type Command struct {
	Source string
	Args   []any
}

// TakeCommands returns the command that the store sends for a group, and the same without a shortcut.
func TakeCommands(entries []quota.Entry, checks ...*home.Check) [2]Command {
	sent := appendTake(nil, entries, checks)
	if sent[1] == takeOneSHA {
		return [2]Command{{takeOneLua, sent[2:]}, {sources[takeBucketsSHA], appendBucket(slices.Clone(sent[2:4]), &entries[0])}}
	}
	if sent[1] == takeOneQuotaSHA {
		return [2]Command{{sources[takeOneQuotaSHA], sent[2:]}, {sources[takeQuotasSHA], sent[2:]}}
	}
	return withAndWithoutShortcut(sent)
}

// UpdateCommands is TakeCommands for an update.
func UpdateCommands(u quota.Update) [2]Command { return withAndWithoutShortcut(updateCommand(&u)) }

func withAndWithoutShortcut(sent []any) [2]Command {
	source := sources[sent[1]]
	_, general, _ := strings.Cut(source, commonLua)
	return [2]Command{{source, sent[2:]}, {lifeLua + routineLua + updateArgumentsLua + commonLua + general, sent[2:]}}
}
