package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"
)

func TestStoredManifestKeepsItsFields(t *testing.T) {
	const stored = `{"version":1,"stores":{"n":{"kind":"window store","key":{"name":"string","type":"string"},` +
		`"value":{"name":"json","type":"object","fields":["a integer"]},"windows":"1m","retention_ms":5,"partitions":2,` +
		`"disk_only":true,"topic":"app-n-changelog","topic_id":7,"adopted":true}},` +
		`"repartitions":{"r":{"kind":"repartition topic"}},"inputs":{"in":{"topic_id":8,"partitions":2}}}`
	m, err := Parse([]byte(stored))
	var got bytes.Buffer
	if err = errors.Join(err, json.Compact(&got, m.Encode())); err != nil || got.String() != stored {
		t.Errorf("got %s, %v", &got, err)
	}
}

func TestOtherVersionsAreRefusedAsSuch(t *testing.T) {
	for text, want := range map[string]VersionError{`{}`: 0, `{"version":2}`: 2, `{"version":2,"inputs":["in"]}`: 2} {
		if _, err := Parse([]byte(text)); err != want {
			t.Errorf("%s: got %v, want %v", text, err, want)
		}
	}
}
