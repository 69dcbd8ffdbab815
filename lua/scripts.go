package lua

import (
	_ "embed" // for the scripts
	"strings"

	"github.com/redis/go-redis/v9"
)

// Redis scripts cannot import each other, so a script is the files that define the
// value formats it uses, followed by its own file.
var (
	//go:embed common.lua
	commonLua string
	//go:embed bucket.lua
	bucketLua string
	//go:embed bucket_check.lua
	bucketCheckLua string
	//go:embed move.lua
	moveLua string
	//go:embed home_value.lua
	homeValueLua string
	//go:embed home.lua
	homeLua string
	//go:embed home_check.lua
	homeCheckLua string
	//go:embed visit_arguments.lua
	visitArgumentsLua string
	//go:embed visit_roles.lua
	visitRolesLua string
	//go:embed set.lua
	setLua string
	//go:embed life.lua
	lifeLua string
	//go:embed routine.lua
	routineLua string
	//go:embed record_claim.lua
	recordClaimLua string
	//go:embed record_check.lua
	recordCheckLua string
	//go:embed update_arguments.lua
	updateArgumentsLua string
	//go:embed record_read.lua
	recordReadLua string
	//go:embed record.lua
	recordLua string
	//go:embed record_edit.lua
	recordEditLua string

	//go:embed take_value.lua
	takeValueLua string
	//go:embed take_bucket.lua
	takeBucketLua string
	//go:embed take_home.lua
	takeHomeLua string
	//go:embed take_part.lua
	takePartLua string
	//go:embed take_quota.lua
	takeQuotaLua string
	//go:embed take_note.lua
	takeNoteLua string
	//go:embed take_rules.lua
	takeRulesLua string
	//go:embed take.lua
	takeLua string
	//go:embed turn.lua
	turnLua string
	//go:embed lend.lua
	lendLua string
	//go:embed visit.lua
	visitLua string
	//go:embed free.lua
	freeLua string
	//go:embed update.lua
	updateLua string
	//go:embed update_simple.lua
	updateSimpleLua string
	//go:embed record_correct.lua
	correctLua string
	//go:embed record_mark.lua
	markLua string
)

var (
	// sources holds the scripts by their hashes, for servers that answer NOSCRIPT.
	sources = map[any]string{}

	takeSHA         = registerTakes()
	visitSHA        = register(commonLua + bucketLua + moveLua + homeLua + homeValueLua + visitArgumentsLua + visitRolesLua + visitLua)
	turnSHA         = register(commonLua + bucketLua + turnLua)
	lendSHA         = register(commonLua + bucketLua + moveLua + lendLua)
	freeSHA         = register(commonLua + setLua + freeLua)
	updateSHA       = register(lifeLua + updateArgumentsLua + commonLua + recordReadLua + recordLua + recordEditLua + updateLua)
	updateSimpleSHA = register(lifeLua + updateArgumentsLua + updateSimpleLua + commonLua + recordReadLua + recordLua + recordEditLua + updateLua)
	correctSHA      = register(lifeLua + commonLua + recordReadLua + recordLua + recordEditLua + recordClaimLua + correctLua)
	markSHA         = register(markLua)
)

// kinds is a set of the kinds of take.lua, apart from bucket and note, which are always there.
type kinds uint8

const (
	partKinds kinds = 1 << iota
	setKind
	quotaKind

	allKinds = partKinds | setKind | quotaKind
)

// takeSource returns take.lua with the files of some kinds: first their steps, then their rules.
// The others would cost a call nothing, but a new server is sent the script with every call in flight.
func takeSource(k kinds) string {
	bucketRules := commonLua + bucketLua + bucketCheckLua + takeRulesLua
	files := []string{
		"-- <bucket>", takeValueLua + takeBucketLua + bucketRules,
		"-- <note>", takeNoteLua,
	}

	if k&partKinds != 0 {
		followRules := commonLua + bucketLua + homeLua + homeValueLua + homeCheckLua + takeRulesLua
		files = append(files, "-- <tracked>", takeValueLua+takePartLua+bucketRules)
		files = append(files, "-- <follow>", takeValueLua+takeHomeLua+takePartLua+followRules)
	}
	if k&setKind != 0 {
		files = append(files, "-- <set>", commonLua+setLua+takeRulesLua)
	}
	if k&quotaKind != 0 {
		quotaRules := commonLua + recordLua + recordClaimLua + recordCheckLua + takeRulesLua
		files = append(files, "-- <quota>", lifeLua+routineLua+recordReadLua+takeQuotaLua+quotaRules)
	}
	return strings.NewReplacer(files...).Replace(takeLua)
}

// registerTakes returns the hash of take.lua for each set of kinds.
func registerTakes() (hashes [allKinds + 1]any) {
	for k := range allKinds + 1 {
		hashes[k] = register(takeSource(k))
	}
	return hashes
}

// register returns a script's hash as a command argument, so that no call allocates for it.
func register(source string) any {
	hash := redis.NewScript(source).Hash()
	sources[hash] = source
	return hash
}
