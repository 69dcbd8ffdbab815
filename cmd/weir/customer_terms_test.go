package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/rpc/serve"
)

func TestPendingChangesAndCaps(t *testing.T) {
	s := startMemoryDirectory(t, serve.CoordinatorBounds)
	const header = "id,plan,weir.next.plan,weir.at.plan,weir.cap.pro\n"
	for _, step := range []struct {
		code                 int
		command, input, want string
	}{
		{0, "set acme plan=pro --then plan=free --at 14d", "", "created customer acme\npending +plan=free at"},
		{0, "set acme plan=pro", "", "cancelled the pending change of plan"},
		{0, "set acme plan= --at 2100-03-04", "", "after the pending change no policy applies"},
		{0, "set acme --cancel plan", "", "^updated customer acme\n$"},
		{0, "set acme --cap pro=10", "", "has no effect while pro has a limit of 9"},
		{0, "set acme --cap pro=", "", "^updated customer acme\n$"},
		{2, "set acme plan=free --at tomorrow", "", "--at: must be a time"},
		{2, "set acme plan=free --at=", "", "--at: must be a time"},
		{2, "set acme plan=free --at 1h --cap pro=1", "", "only attributes, such as plan, can be scheduled"},
		{2, "set acme --then plan=free", "", "--at: is missing"},
		{1, "set acme plan=free --at 1h --meter pro", "", "omit it with any other time"},
		{1, "set bolt plan=free --at period-end", "", "no period ends"},
		{2, "set acme --cap 500", "", "as in calls=500"},
		{1, "import -", header + "acme,pro,free,,", `column C \(weir.next.plan\): has no time`},
		{1, "import -", header + "acme,pro,free,soon,", "column D .* must be a date"},
		{1, "import -", header + "acme,pro,,,-1", "row 2, column E .* cannot be -1"},
		{1, "import -", "id,weir.at.plan\nacme,2100-03-04", "add the column weir.next.plan"},
		{0, "import -", header + "acme,pro,free,25/3/2100,0", "1 updated"},
		{0, "import -", header + "acme,pro,,,", "1 unchanged"},
		{0, "import - --dry-run", header + "acme,pro,,none,none", `weir.cap.pro: 0 -> .*\n.*weir.next.plan: .free from 2100-03-25`},
		{0, "show acme", "", "(?s)pending +plan=free at 2100.*cap +pro=0.*status +at cap pro"},
		{0, "set bolt tier=gold --then tier= --then email=a@b --at 1d", "", "email=a@b at"},
	} {
		out, errOut := s.run(t, step.code, "editor", step.command, step.input)
		assert.Regexp(t, step.want, out+errOut, step.command)
	}
	shown, _ := s.run(t, 0, "viewer", "show bolt", "")
	assert.Contains(t, shown, "email="+keyhash.Digest("a@b"))

	file, _ := s.run(t, 0, "editor", "export", "")
	summary, _ := s.run(t, 0, "editor", "import -", file)
	assert.Contains(t, summary, "2 unchanged")
	other := startMemoryDirectory(t, serve.CoordinatorBounds)
	other.run(t, 0, "editor", "import -", file)
	want, _ := s.run(t, 0, "editor", "list -o json", "")
	got, _ := other.run(t, 0, "editor", "list -o json", "")
	assert.JSONEq(t, want, got)
}
