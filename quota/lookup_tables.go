package quota

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/clientip"
)

// textTable files items under a whole value, or under the text before a pattern's first star and after its last.
type textTable[Item any] struct {
	whole   map[string][]Item
	starred map[ends][]Item
	lengths []endLengths
}

type (
	ends       struct{ prefix, suffix string }
	endLengths struct{ prefix, suffix int }
)

func (g glob) ends() ends { return ends{g[0], g[len(g)-1]} }

func (t *textTable[Item]) add(item Item, g glob) {
	if g.literal() {
		t.whole = filed(t.whole, g[0], item)
		return
	}
	e := g.ends()
	t.starred = filed(t.starred, e, item)
	t.lengths = including(t.lengths, endLengths{len(e.prefix), len(e.suffix)})
}

func (t *textTable[Item]) find(found []Item, value string) []Item {
	for _, n := range t.lengths {
		if n.prefix+n.suffix <= len(value) {
			found = append(found, t.starred[ends{value[:n.prefix], value[len(value)-n.suffix:]}]...)
		}
	}
	return append(found, t.whole[value]...)
}

// networkTable files candidates under a network.
type networkTable struct {
	networks map[netip.Prefix][]candidate
	lengths  []int
	// narrow files the networks within a /64 once more under that /64, which is what a gateway sends.
	narrow map[netip.Prefix][]candidate
}

func (t *networkTable) add(c candidate, n netip.Prefix) {
	t.networks = filed(t.networks, n, c)
	t.lengths = including(t.lengths, n.Bits())
	if n.Bits() > clientip.Bits {
		t.narrow = filed(t.narrow, netip.PrefixFrom(n.Addr(), clientip.Bits).Masked(), c)
	}
}

func (t *networkTable) find(found []candidate, value string) []candidate {
	if len(t.lengths) == 0 || value == "" {
		return found
	}
	client, ok := parseClient(value)
	if !ok {
		return found
	}

	for _, bits := range t.lengths {
		if bits <= client.Bits() {
			found = append(found, t.networks[netip.PrefixFrom(client.Addr(), bits).Masked()]...)
		}
	}
	return append(found, t.narrow[client.Masked()]...)
}

// routeTree files candidates under a method and then the segments of a path.
type routeTree struct {
	literal     map[string]*routeTree
	placeholder *routeTree
	// partial holds the children for segments such as "{id}.json".
	partial textTable[*routeTree]
	// last and lastPlaceholder hold the candidates whose pattern has one more part.
	last            textTable[candidate]
	lastPlaceholder []candidate
}

func (t *routeTree) add(c candidate, p routePattern) {
	t = t.child(newGlob(cmp.Or(p.method, "*")))
	for _, segment := range p.parents {
		t = t.child(segment)
	}
	if p.last.anything() && !p.deep {
		t.lastPlaceholder = append(t.lastPlaceholder, c)
	} else {
		t.last.add(c, p.last)
	}
}

func (t *routeTree) child(segment glob) *routeTree {
	switch {
	case segment.anything():
		t.placeholder = cmp.Or(t.placeholder, &routeTree{})
		return t.placeholder
	case !segment.literal():
		if t.partial.starred[segment.ends()] == nil {
			t.partial.add(&routeTree{}, segment)
		}
		return t.partial.starred[segment.ends()][0]
	case t.literal == nil:
		t.literal = map[string]*routeTree{}
	}
	t.literal[segment[0]] = cmp.Or(t.literal[segment[0]], &routeTree{})
	return t.literal[segment[0]]
}

func (t *routeTree) find(found []candidate, r route) []candidate {
	return t.descend(found, r.method, r.path[1:])
}

// descend visits the children for one segment, which is followed by rest.
func (t *routeTree) descend(found []candidate, segment, rest string) []candidate {
	children := append(make([]*routeTree, 0, 4), t.literal[segment], t.placeholder)
	for _, child := range t.partial.find(children, segment) {
		if child == nil {
			continue
		}
		found = child.last.find(found, rest)
		if next, after, more := strings.Cut(rest, "/"); more {
			found = child.descend(found, next, after)
		} else if rest != "" {
			found = append(found, child.lastPlaceholder...)
		}
	}
	return found
}

func filed[Key comparable, Item any](table map[Key][]Item, key Key, item Item) map[Key][]Item {
	if table == nil {
		table = map[Key][]Item{}
	}
	table[key] = append(table[key], item)
	return table
}

func including[Item comparable](list []Item, item Item) []Item {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}
