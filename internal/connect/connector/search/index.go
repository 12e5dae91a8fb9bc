package search

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// prepare creates an index if it does not exist, so that its fields have the right types.
func (s *sink) prepare(ctx context.Context, a *action) error {
	if s.indexes[a.index] || a.mapping == nil {
		return nil
	}
	path := "/" + url.PathEscape(a.index)
	_, err := s.send(ctx, "HEAD", path, nil)
	if hasStatus(err, http.StatusNotFound) {
		body, _ := json.Marshal(map[string]any{"mappings": a.mapping})
		if _, err = s.send(ctx, "PUT", path, body); hasStatus(err, http.StatusBadRequest) && strings.Contains(err.Error(), "already_exists") {
			err = nil // another task created it first
		}
	}
	if err != nil {
		return fmt.Errorf("create index %s: %w", a.index, err)
	}
	s.indexes[a.index] = true
	return nil
}

// inspect finds out whether an index holds decimals without a fixed scale as objects with the fields scale and value, as
// earlier releases wrote them. Such an index rejects numbers, so the sink keeps that form. It also does so if the user
// may not read the mapping.
func (s *sink) inspect(ctx context.Context, index string) error {
	text, err := s.send(ctx, "GET", "/"+url.PathEscape(index)+"/_mapping", nil)
	forbidden := hasStatus(err, http.StatusForbidden)
	if err != nil && !forbidden && !hasStatus(err, http.StatusNotFound) {
		return fmt.Errorf("read the mapping of index %s: %w", index, err)
	}
	var mappings any
	_ = json.Unmarshal(text, &mappings) // there is no text if there is no index
	s.structs[index] = forbidden || hasDecimalObject(mappings)
	return nil
}

func hasDecimalObject(mapping any) bool {
	object, _ := mapping.(map[string]any)
	if fields, _ := object["properties"].(map[string]any); len(fields) == 2 && fields["scale"] != nil && fields["value"] != nil {
		return true
	}
	for _, inner := range object {
		if hasDecimalObject(inner) {
			return true
		}
	}
	return false
}

// complete copies the fields that a document lacks from the stored document, if there is one. An update request would
// save this read, but it cannot have a version, so a resent record would overwrite later changes.
func (s *sink) complete(ctx context.Context, a *action) error {
	id, _ := json.Marshal(a.id)
	text, err := s.send(ctx, "POST", "/"+url.PathEscape(a.index)+"/_mget", fmt.Appendf(nil, `{"ids":[%s]}`, id))
	unreadable := malformed{debezium.Unsent(a.missing[0], "it cannot read the stored document")}
	if hasStatus(err, http.StatusForbidden) {
		return unreadable
	}
	if err != nil {
		return err
	}
	var answer struct {
		Docs []struct {
			Found  bool
			Source map[string]any `json:"_source"`
			Error  *cause
		}
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&answer); err != nil || len(answer.Docs) != 1 {
		return fmt.Errorf("unexpected response to a request for document %s: %.1000s", a.id, text)
	}
	stored := answer.Docs[0]
	switch {
	case stored.Error == nil && stored.Found && stored.Source == nil, stored.Error != nil && strings.HasSuffix(stored.Error.Type, "security_exception"),
		stored.Error != nil && stored.Error.Type == "illegal_argument_exception": // for example, the name is an alias of several indexes
		return unreadable
	case stored.Error != nil && stored.Error.Type != "index_not_found_exception":
		return &connect.RetryError{Err: fmt.Errorf("read document %s: %w", a.id, stored.Error)}
	}
	for _, name := range a.missing {
		if value, ok := stored.Source[name]; ok && !debezium.Unavailable(value) {
			a.document[name] = value
		}
	}
	a.missing = nil
	return a.add(a.document)
}
