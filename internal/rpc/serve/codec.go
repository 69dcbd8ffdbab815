package serve

import (
	"fmt"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The codecs in this file count a message's elements before they decode it.

// maxDepth bounds the nesting of messages and of JSON values.
const maxDepth = 100

// needsCount is false for a message too short to exceed the bound: an element takes two bytes or more.
func (b Bounds) needsCount(size int) bool { return size > 2*b.Elements }

func (b Bounds) tooMany() error {
	return fmt.Errorf("the message has more than %d list and map elements or more than %d levels; split it over several calls or commands", b.Elements, maxDepth)
}

// boundedProto is the binary codec.
type boundedProto struct{ bounds Bounds }

func (boundedProto) Name() string { return "proto" }

func (c boundedProto) Marshal(m any) ([]byte, error) { return c.MarshalAppend(nil, m) }

func (boundedProto) MarshalAppend(buffer []byte, m any) ([]byte, error) {
	return proto.MarshalOptions{}.MarshalAppend(buffer, m.(proto.Message)) //nolint:errcheck // services have no other messages
}

func (c boundedProto) Unmarshal(data []byte, into any) error {
	m := into.(proto.Message) //nolint:errcheck // services have no other messages
	if left := c.bounds.Elements; c.bounds.needsCount(len(data)) && !protoFits(data, m.ProtoReflect().Descriptor(), &left, maxDepth) {
		return c.bounds.tooMany()
	}
	return proto.UnmarshalOptions{RecursionLimit: maxDepth}.Unmarshal(data, m)
}

// protoFits subtracts a message's list and map elements from left, and reports whether
// left and depth sufficed. It stops at malformed input, as the decoder will.
func protoFits(data []byte, message protoreflect.MessageDescriptor, left *int, depth int) bool {
	for len(data) > 0 && *left >= 0 && depth > 0 {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			break
		}
		field := message.Fields().ByNumber(number)
		if field != nil && field.Cardinality() == protoreflect.Repeated {
			*left--
		}
		if field != nil && field.Message() != nil && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(data)
			if inner, _ := protowire.ConsumeBytes(data[tag:]); !protoFits(inner, field.Message(), left, depth-1) {
				return false
			}
		}
		data = data[size:]
	}
	return *left >= 0 && depth > 0
}

// boundedJSON wraps a JSON codec.
type boundedJSON struct {
	connect.Codec
	bounds Bounds
}

func (c boundedJSON) Unmarshal(text []byte, into any) error {
	if !JSONFits(text, c.bounds.Elements) {
		return c.bounds.tooMany()
	}
	if name, found := longName(text); found {
		return fmt.Errorf("the field name %.100q... is longer than %d bytes; check the message's JSON", name[:maxNameBytes], maxNameBytes)
	}
	return c.Codec.Unmarshal(text, into)
}

// maxNameBytes is far above any valid name in a JSON object. The decoder copies an unknown name several times for its error.
const maxNameBytes = 1 << 20

// longName finds a name in a JSON object that exceeds maxNameBytes.
func longName(text []byte) (name []byte, found bool) {
	if len(text) <= maxNameBytes {
		return nil, false
	}
	start, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"' && quoted:
			name, quoted = text[start:i], false
		case c == '"':
			start, quoted = i+1, true
		case c == ':' && !quoted && len(name) > maxNameBytes:
			return name, true
		}
	}
	return nil, false
}

// JSONFits reports whether the arrays and objects of a text have at most so many
// elements, an empty one counting as one, and at most maxDepth levels.
func JSONFits(text []byte, elements int) bool {
	depth, quoted := 0, false
	for i := 0; i < len(text) && elements >= 0 && depth <= maxDepth; i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{', c == '[':
			depth++
			elements--
		case c == '}', c == ']':
			depth--
		case c == ',':
			elements--
		}
	}
	return elements >= 0 && depth <= maxDepth
}
