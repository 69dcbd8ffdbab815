// Package homes moves a token bucket to the region that uses it. docs/design/buckets.md has the
// diagram of the roles, and explains why a lost message cannot create tokens.
//
// Each region's Redis has a copy of the bucket, which is a part, the home, away or stranded. Only
// scripts change that role. This package carries the messages between the copies, and leaves the
// borrowing between parts to package parts. A visit is one script call that moves tokens and
// applies a message, whose kind is a [home.Step].
//
// A bucket moves in these steps:
//
//  1. The script of a check finds that a claim is due, and [Keeper.Read] starts a round (check.go).
//  2. The round stores the claim in this region with Open, and sends Propose to the voters. A voter
//     that agrees has frozen its tokens, and is away (source.go).
//  3. The node counts the votes. Win makes this region the home, with the frozen tokens. After Lose,
//     an end message lets the voters use them again (claim.go).
//  4. A region that is away borrows from the home with Stray. When a visit ends the home, its end
//     message makes all copies parts again (visit.go).
//
// The rules are in package lua:
//
//	home.lua             the roles, and the changes that time causes
//	home_value.lua       the fields of a copy, and how they are stored
//	home_check.lua       a check
//	visit_arguments.lua  the arguments and results of a visit
//	visit_roles.lua      the changes of role that messages cause
//	visit.lua            one function for each step
package homes
