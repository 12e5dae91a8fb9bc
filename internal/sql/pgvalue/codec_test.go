package pgvalue

import (
	"bytes"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The tests of package pgwire compare both formats with a real server.
func FuzzParameterIsRejectedOrSurvivesBothFormats(f *testing.F) {
	for _, text := range []string{
		"t", "-12", "0.00012000", "0.00", "1e30", "NaN", `\x00ff`, "2027-01-31 14:30:00.5+05:30", "23:59:59", "-1 mon 2 days -03:04:05.6",
		`{"b": [1.0], "a": null}`, `{1,NULL,"2"}`, "{}", "\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x17\x7f\xff\xff\xff\x00\x00\x00\x01",
	} {
		for i := range uint8(2 * len(scalars)) {
			f.Add([]byte(text), i, false)
			f.Add([]byte(text), i, true)
		}
	}
	c := NewCodec()
	f.Fuzz(func(t *testing.T, data []byte, choice uint8, isBinary bool) {
		s := scalars[int(choice/2)%len(scalars)]
		column := Column{OID: []OID{s.oid, s.array}[choice%2]}
		column.Type, _ = TypeOf(column.OID)
		v, err := c.Parse(data, column.OID, isBinary)
		if mistake, isMistake := errors.AsType[*syntax.Error](err); err != nil && (!isMistake || mistake.Code == "") {
			t.Fatalf("the error has no code: %v", err)
		}
		isOnlyOfCatalog := s.oid == pgtype.OIDOID || s.oid == pgtype.QCharOID || s.oid == pgtype.UUIDOID
		if err != nil || v.IsNull() || isOnlyOfCatalog || bytes.Contains(AppendText(nil, v, column.Type, c.Zone), []byte("24:00:00")) {
			return
		}
		show := func(v value.Value) string { return string(AppendText(nil, v, column.Type, c.Zone)) }
		for _, isBinary := range []bool{false, true} {
			written, err := c.Append([]byte{}, v, &column, isBinary)
			if err != nil {
				t.Fatal(err)
			}
			if read, err := c.Parse(written, column.OID, isBinary); err != nil || show(read) != show(v) {
				t.Fatalf("%s was written as %q, and read as %s: %v", show(v), written, show(read), err)
			}
		}
	})
}
