package mysql

import (
	"encoding/json"
	"testing"

	"github.com/shopspring/decimal"
)

// TestDecimalsInLog checks how the decimal numbers that the binlog library returns are converted, both as column values
// and inside JSON values.
func TestDecimalsInLog(t *testing.T) {
	number := decimal.RequireFromString("-10.50")
	c := column{definition: definition{kind: "decimal", size: 10, scale: 2}}
	if got, err := c.fromLog(number); got != "-10.50" || err != nil {
		t.Errorf("got %v and error %v, want -10.50", got, err)
	}
	if got, err := json.Marshal(number); string(got) != "-10.5" || err != nil {
		t.Errorf("got %s and error %v, want -10.5", got, err)
	}
}

func TestEmptyJSON(t *testing.T) {
	_, decode := (&catalog{}).typeOf(definition{kind: "json"})
	if got, err := decode([]byte{}); got != "null" || err != nil {
		t.Errorf("got %v and error %v, want null", got, err)
	}
}
