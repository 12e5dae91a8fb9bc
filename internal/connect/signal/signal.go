package signal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// signal is a row of the signal table, or a record of the topic.
type signal struct {
	ID   any             `json:"id"`
	Type string          `json:"type"`
	Data json.RawMessage `json:"data"`

	invalid error // why it cannot be read
}

// String names the signal for people.
func (s signal) String() string {
	if s.ID == nil || s.ID == "" {
		return "a signal"
	}
	return fmt.Sprintf("the signal %.100s", fmt.Sprint(s.ID))
}

// decode parses the data, which can be missing. If strict is set, it refuses unknown fields.
func (s signal) decode(into any, strict bool) error {
	if len(bytes.TrimSpace(s.Data)) == 0 {
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(s.Data))
	if strict {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("its data is invalid: %w", err)
	}
	if decoder.More() {
		return errors.New("its data has text after the JSON object")
	}
	return nil
}

// selection is the data of the signals that execute and stop snapshots.
type selection struct {
	Collections  []string `json:"data-collections"`
	Type         string   `json:"type"`
	Conditions   []any    `json:"additional-conditions"`
	Condition    string   `json:"additional-condition"` // an older form
	SurrogateKey string   `json:"surrogate-key"`
}

// refusal returns why no snapshot would do just what the selection says, or nil.
func (s selection) refusal() error {
	switch {
	case s.Type != "" && !strings.EqualFold(s.Type, "incremental"):
		return fmt.Errorf("only incremental snapshots are supported, not the type %.50q", s.Type)
	case len(s.Conditions) > 0 || s.Condition != "":
		return errors.New("additional-conditions is not supported; leave it out to copy all rows")
	case s.SurrogateKey != "":
		return errors.New("surrogate-key is not supported; leave it out to read by the primary key")
	}
	return nil
}

// compile returns what an entry of data-collections matches. It is a regular expression for a whole name, or a name with quotes,
// such as "public"."My.Table".
func compile(entry string) (*regexp.Regexp, error) {
	if entry = strings.TrimSpace(entry); strings.ContainsAny(entry, "\"`") {
		entry = regexp.QuoteMeta(strings.NewReplacer(`"`, "", "`", "").Replace(entry))
	}
	return regexp.Compile("^(?:" + entry + ")$")
}
