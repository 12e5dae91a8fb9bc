package mysql

import "testing"

func TestEmptyJSON(t *testing.T) {
	_, decode := (&catalog{}).typeOf(definition{kind: "json"})
	if got, err := decode([]byte{}); got != "null" || err != nil {
		t.Errorf("got %v and error %v, want null", got, err)
	}
}
