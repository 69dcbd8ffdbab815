package pgconfig

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgtype"
)

// RegisterTypes makes a connection read bytea under either value of bytea_output.
// Weir cannot choose that value, because PgBouncer does not keep it for each client.
func RegisterTypes(types *pgtype.Map) {
	types.RegisterType(&pgtype.Type{Name: "bytea", OID: pgtype.ByteaOID, Codec: byteaCodec{}})
}

// byteaCodec adds the escape format to pgx's codec, which reads only hex.
type byteaCodec struct{ pgtype.ByteaCodec }

func (c byteaCodec) PlanScan(types *pgtype.Map, oid uint32, format int16, target any) pgtype.ScanPlan {
	plan := c.ByteaCodec.PlanScan(types, oid, format, target)
	if plan == nil || format != pgtype.TextFormatCode {
		return plan
	}
	return byteaPlan{hex: plan, binary: c.ByteaCodec.PlanScan(types, oid, pgtype.BinaryFormatCode, target)}
}

type byteaPlan struct{ hex, binary pgtype.ScanPlan }

func (p byteaPlan) Scan(text []byte, target any) error {
	if text == nil || bytes.HasPrefix(text, []byte(`\x`)) {
		return p.hex.Scan(text, target)
	}

	// The format's two escapes, \\ and \ooo, mean the same in a Go string.
	data, err := strconv.Unquote(`"` + string(bytes.ReplaceAll(text, []byte(`"`), []byte(`\"`))) + `"`)
	if err != nil {
		return fmt.Errorf("bytea in the escape format: %w", err)
	}
	return p.binary.Scan([]byte(data), target)
}
