package redis

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// commands returns the commands for a record. The first argument of each one is the Redis key.
func (s *sink) commands(r *connect.Record) ([][]any, error) {
	member, err := convert.KeyText(r.Key)
	if err != nil && (strings.Contains(s.key, "${key}") || s.command == "ZADD") {
		return nil, err
	}
	key := strings.NewReplacer("${topic}", r.Topic, "${key}", member).Replace(s.key)
	row, err := debezium.RowOf(r)
	switch {
	case err != nil:
		return nil, err
	case row.Value == nil && commands[s.command]:
		return [][]any{{"DEL", key}}, nil
	case row.Value == nil:
		return nil, errors.New("the record has no value")
	case len(row.Missing) > 0 && (s.command == "SET" || s.command == "JSON.SET"):
		return nil, debezium.Unsent(row.Missing[0], s.command+" replaces all fields, unlike HSET")
	case len(row.Missing) > 0 && s.command == "XADD":
		return nil, debezium.Unsent(row.Missing[0], "a field that a stream entry lacks stands for null")
	case s.command == "HSET" || s.command == "XADD":
		return s.fields(key, row)
	}
	text, err := s.text(row.Schema, row.Value)
	switch {
	case err != nil:
		return nil, err
	case s.command == "ZADD":
		return [][]any{{"ZADD", key, text, member}}, checkScore(row.Value, string(text))
	case s.command == "JSON.SET":
		return [][]any{{"JSON.SET", key, "$", text}}, nil
	case s.command == "SET" && s.ttl > 0:
		return [][]any{{"SET", key, text, "EX", s.ttl}}, nil
	}
	return [][]any{{s.command, key, text}}, nil
}

// text returns a value as Redis stores it. NaN and the infinities do not need the quotes that they have in JSON.
func (s *sink) text(schema *connect.Schema, value any) ([]byte, error) {
	var f float64
	switch v := value.(type) {
	case float32:
		f = float64(v)
	case float64:
		f = v
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return []byte(convert.FormatFloat(f, 64)), nil
	}
	return s.values.Encode(schema, value)
}

// checkScore returns an error if Redis would round a score. Redis itself rejects text that is not a number.
func checkScore(value any, text string) error {
	if _, isFloat := value.(float64); isFloat || convert.FitsFloat(text) {
		return nil
	}
	if _, err := strconv.ParseFloat(text, 64); err != nil {
		return nil
	}
	return fmt.Errorf("the score %.50s has more digits than a 64-bit float, so Redis would round it; convert it with the Cast transformation", text)
}

// fields returns the commands for a value with fields.
func (s *sink) fields(key string, row debezium.Row) ([][]any, error) {
	write, remove := []any{s.command, key}, []any{"HDEL", key}
	if s.command == "XADD" {
		write = append(write, "*")
	}
	empty := len(write)
	add := func(name string, schema *connect.Schema, value any) error {
		if value == nil {
			remove = append(remove, name)
			return nil
		}
		text, err := s.text(schema, value)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		write = append(write, name, text)
		return nil
	}
	switch v := row.Value.(type) {
	case *connect.Struct:
		for i, f := range v.Schema.Fields {
			if err := add(f.Name, f.Schema, v.Values[i]); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		var items *connect.Schema
		if row.Schema != nil {
			items = row.Schema.Items
		}
		for name, item := range v {
			if err := add(name, items, item); err != nil {
				return nil, err
			}
		}
	default:
		return nil, fmt.Errorf("%s needs a value with fields (got %T); use a converter that produces objects, such as JsonConverter", s.command, v)
	}
	var all [][]any
	if len(write) > empty {
		all = append(all, write)
	} else if s.command == "XADD" {
		return nil, fmt.Errorf("a stream entry needs a field that is not null, but the record has only the null fields %v", remove[2:])
	}
	if s.command == "HSET" && len(remove) > 2 {
		all = append(all, remove)
	}
	return all, nil
}
