package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/runtime/protoiface"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// JSONCodec is the JSON codec of that name. It refuses unknown fields, because a check whose
// attributes field is misspelt would always pass.
type JSONCodec string

// Name implements connect.Codec.
func (e JSONCodec) Name() string { return string(e) }

// Marshal implements connect.Codec.
func (JSONCodec) Marshal(m any) ([]byte, error) {
	return MarshalJSON(m.(proto.Message)) //nolint:errcheck // services have no other messages
}

// Unmarshal implements connect.Codec.
func (JSONCodec) Unmarshal(text []byte, m any) error {
	message := m.(proto.Message) //nolint:errcheck // as above
	err := protojson.Unmarshal(text, message)
	if err != nil {
		if quoted, changed := quoteAttributes(text); changed {
			err = protojson.Unmarshal(quoted, message)
		}
	}
	return clipped(err)
}

// clipped shortens an error of protojson, which repeats a field's name or value whatever its length.
func clipped(err error) error {
	const most = 300
	if err == nil {
		return nil
	}
	if text := err.Error(); len(text) > most {
		return errors.New(strings.ToValidUTF8(text[:most], "") + "...")
	}
	return err
}

// quoteAttributes turns the numbers and booleans in objects named "attributes" into
// strings with the same spelling, and leaves everything else as it is.
func quoteAttributes(text []byte) (quoted []byte, changed bool) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var previous json.Token
	copied, inside := 0, false
	for {
		token, err := d.Token()
		if err != nil && copied == 0 {
			return text, false
		} else if err != nil {
			return append(quoted, text[copied:]...), true
		}
		switch t := token.(type) {
		case json.Delim:
			inside = t == '{' && previous == "attributes"
		case json.Number, bool:
			if literal, end := fmt.Sprint(t), int(d.InputOffset()); inside {
				quoted, copied = strconv.AppendQuote(append(quoted, text[copied:end-len(literal)]...), literal), end
			}
		}
		previous = token
	}
}

// MarshalJSON writes the JSON of the API: protobuf's, in which zero is also written
// for the limit and remaining of a decision and the amounts of a correction.
func MarshalJSON(m proto.Message) ([]byte, error) {
	if r, ok := m.(*weirv1.CheckResponse); ok && isOrdinary(r) {
		return checkJSON(r), nil
	}
	if b, ok := m.(*weirv1.CheckBatchResponse); ok && isOrdinaryBatch(b) {
		return batchJSON(b), nil
	}
	switch m.(type) {
	case *weirv1.CheckResponse, *weirv1.CheckBatchResponse, *weirv1.SettleResponse, *weirv1.RefundResponse, *weirv1.FinishResponse:
		m = withZeros{m.ProtoReflect()}
	}
	return protojson.Marshal(m)
}

// alwaysPresent lists those fields. Declaring them optional would change their Go types.
var alwaysPresent = map[protoreflect.FullName][]protoreflect.Name{
	"weir.v1.Decision":   {"limit", "remaining"},
	"weir.v1.Correction": {"refunded", "charged"},
}

// withZeros presents the alwaysPresent fields of a message and its children as populated.
type withZeros struct{ protoreflect.Message }

func (m withZeros) ProtoReflect() protoreflect.Message { return m }

// ProtoMethods disables the fast paths, which expect the generated type.
func (withZeros) ProtoMethods() *protoiface.Methods { return nil }

func (m withZeros) Range(visit func(protoreflect.FieldDescriptor, protoreflect.Value) bool) {
	for _, name := range alwaysPresent[m.Descriptor().FullName()] {
		if field := m.Descriptor().Fields().ByName(name); !m.Has(field) && !visit(field, m.Get(field)) {
			return
		}
	}
	m.Message.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap():
		case field.IsList():
			v = protoreflect.ValueOfList(listWithZeros{v.List()})
		default:
			v = protoreflect.ValueOfMessage(withZeros{v.Message()})
		}
		return visit(field, v)
	})
}

type listWithZeros struct{ protoreflect.List }

func (l listWithZeros) Get(i int) protoreflect.Value {
	return protoreflect.ValueOfMessage(withZeros{l.List.Get(i).Message()})
}

// WithJSON makes a client send JSON, in which a server refuses fields that it does not know.
func WithJSON() connect.ClientOption { return connect.WithProtoJSON() }

// JSON makes another type of a value, one with the same JSON.
func JSON[T any](v any) (as T, err error) {
	text, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(text, &as)
	}
	return as, err
}
