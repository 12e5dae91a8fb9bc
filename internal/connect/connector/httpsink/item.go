package httpsink

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// item is a record that is ready to be sent.
type item struct {
	index  int // the position in the batch
	record *connect.Record
	key    string
	body   []byte

	inDoubt  bool      // the server may be working on an earlier request with the record
	conflict time.Time // when the server first said so
}

var errNoValue = errors.New("the record has no value")

// item encodes a record.
func (s *sink) item(r *connect.Record) (one item, err error) {
	one.record = r
	if s.usesKey {
		if one.key, err = convert.KeyText(r.Key); err != nil {
			return one, err
		}
		// Servers resolve such a path to another resource, such as the whole collection.
		if path, _, _ := strings.Cut(s.url, "?"); (one.key == "" || one.key == "." || one.key == "..") && strings.Contains(path+"/", "/${key}/") {
			return one, fmt.Errorf("the key %q cannot be a part of a URL's path; put ${key} into the query or a header", one.key)
		}
	}
	if r.Value == nil {
		if s.nulls == "delete" {
			return one, nil
		}
		return one, errNoValue
	}
	row := debezium.Available(r.ValueSchema, r.Value)
	if len(row.Missing) > 0 && s.method == http.MethodPut {
		return one, debezium.Unsent(row.Missing[0], "PUT replaces all fields")
	}
	if one.body, err = s.values.Encode(row.Schema, row.Value); err == nil {
		one.body, err = s.element(one.body)
	}
	return one, err
}

// element returns a body in a form that the server can tell apart from the other records of a request.
func (s *sink) element(body []byte) ([]byte, error) {
	switch {
	case s.array && !json.Valid(body):
		return nil, errors.New("the value is not JSON, so it cannot be an element of an array; set batch.json.as.array=false")
	case s.batch > 1 && s.separator == "\n" && bytes.IndexByte(bytes.TrimRight(body, "\n"), '\n') >= 0:
		var line bytes.Buffer
		if json.Compact(&line, body) != nil {
			return nil, errors.New("the value contains a line break, so the server would read several records; choose another batch.separator, or send single records")
		}
		return line.Bytes(), nil
	}
	return body, nil
}
