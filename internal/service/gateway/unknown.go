package gateway

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// This file refuses fields and parameters that the gateway does not know. Ignoring one is rarely harmless: a misspelt
// value makes a tombstone, and a misspelt list of offsets commits all records.

// ignoreUnknown is the parameter that turns these checks off.
const ignoreUnknown = "ignore_unknown"

// tolerant is a part of a request that may have some unknown fields, such as those that a client copies from a response.
type tolerant interface{ tolerates(field string) bool }

// describing are the fields of responses that say nothing about what a client wants.
var describing = []string{"kind", "metadata", "cluster_id"}

func (c *call) ignoresUnknown() bool {
	return c.r.URL.RawQuery != "" && c.r.URL.Query().Get(ignoreUnknown) == "true"
}

func unknown(what, name string, known []string) error {
	return httpapi.Errorf(http.StatusBadRequest, "unknown %s %.100q: use %s, or add %s=true to the URL to drop it",
		what, name, strings.Join(known, ", "), ignoreUnknown)
}

// checkParameters returns an error if a write has a parameter other than the known ones, or has one twice.
func (c *call) checkParameters(known ...string) error {
	if c.ignoresUnknown() {
		return nil
	}
	query := c.r.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch {
		case name == ignoreUnknown:
		case !slices.Contains(known, name):
			return unknown("parameter", name, known)
		case len(query[name]) > 1:
			return invalid(fmt.Errorf("give only one %s, or add %s=true to the URL to use the first", name, ignoreUnknown))
		}
	}
	return nil
}

// checkNoRecordParameters returns an error if the URL describes a record, in an API that reads records from the body.
func (c *call) checkNoRecordParameters() error {
	for name := range c.r.URL.Query() { // any order
		describes := slices.Contains([]string{"key", "partition", "partition_id", "timestamp", "delay", "expires"}, strings.ToLower(name))
		if describes && !c.ignoresUnknown() {
			return unknown("parameter", name, []string{"the fields of the body"})
		}
	}
	return nil
}

// checkSafeguards returns an error if a parameter asks for a protection that the request would not get: a dry run of a change,
// or an isolation level that is spelt in another way.
func (c *call) checkSafeguards() error {
	if c.r.URL.RawQuery == "" || c.ignoresUnknown() {
		return nil
	}
	for name, values := range c.r.URL.Query() { // any order
		plain := strings.NewReplacer("_", "", "-", "", ".", "").Replace(strings.ToLower(name))
		asksForDryRun := (plain == "dryrun" || plain == "validateonly") && values[0] != "false"
		switch {
		case asksForDryRun && c.r.Method != http.MethodGet:
			return unknown("parameter", name, []string{"validate_only in the body, where the request has that field"})
		case strings.HasPrefix(plain, "isolation") && name != "isolation":
			return unknown("parameter", name, []string{"isolation for a stream, or isolation.level for a new consumer"})
		}
	}
	return nil
}

// checked decodes JSON into a request, and refuses the fields that the request has no place for.
type checked struct {
	into    any
	lenient bool
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *checked) UnmarshalJSON(text []byte) error {
	if err := json.Unmarshal(text, c.into); err != nil || c.lenient {
		return err
	}
	return checkFields(text, reflect.ValueOf(c.into), "")
}

// checkFields compares JSON text with the value that it was decoded into. path is its place in the request.
func checkFields(text []byte, v reflect.Value, path string) (err error) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Struct {
			return nil
		}
		i := 0
		for _, element := range jsonscan.Parts(text) {
			if i == v.Len() || err != nil { // the text may have the same field twice
				break
			}
			err = checkFields(element, v.Index(i), path)
			i++
		}
	case reflect.Struct:
		fields := fieldsOf(v.Type())
		for name, value := range browse.Members(text) {
			index, known := fields[strings.ToLower(string(name))]
			switch {
			case known && (value[0] == '{' || value[0] == '['):
				err = checkFields(value, v.FieldByIndex(index), path+string(name)+".")
			case !known && !isHarmless(v, string(name), value):
				err = unknown("field", path+string(name), slices.Sorted(maps.Keys(fields)))
			}
			if err != nil {
				break
			}
		}
	}
	return err
}

func isHarmless(request reflect.Value, field string, value []byte) bool {
	t, isTolerant := request.Interface().(tolerant)
	return isNull(value) || isTolerant && t.tolerates(field)
}

var knownFields sync.Map // by reflect.Type: the result of fieldsOf

// fieldsOf returns the index of each field of a struct, by its name in JSON.
func fieldsOf(t reflect.Type) map[string][]int {
	if fields, ok := knownFields.Load(t); ok {
		return fields.(map[string][]int)
	}
	fields := map[string][]int{}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			fields[name] = f.Index
		}
	}
	knownFields.Store(t, fields)
	return fields
}
