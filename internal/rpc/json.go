package rpc

import (
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// exact refuses JSON with a field that does not exist: a check whose attributes are misspelt would always pass.
type exact string

func (e exact) Name() string { return string(e) }

func (exact) Marshal(m any) ([]byte, error) {
	return protojson.Marshal(m.(proto.Message)) //nolint:errcheck // services have no other messages
}

func (exact) Unmarshal(text []byte, m any) error {
	return protojson.Unmarshal(text, m.(proto.Message)) //nolint:errcheck // as above
}
