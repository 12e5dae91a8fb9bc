// Package redis implements a connector that writes records to Redis or Valkey.
package redis

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gomodule/redigo/redis"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// commands contains the commands that write a record. The map value is true if each record gets its own Redis key.
var commands = map[string]bool{
	"SET": true, "HSET": true, "JSON.SET": true, "XADD": false, "LPUSH": false, "RPUSH": false, "SADD": false, "ZADD": false, "PUBLISH": false,
}

// Plugin returns the connector.
func Plugin(version string) *connect.Plugin {
	return &connect.Plugin{
		Class: "com.redis.kafka.connect.RedisSinkConnector", Version: version, Sink: newSink,
		Options: []connect.Option{
			{Name: "redis.uri", Required: true, Importance: "HIGH", Doc: "The address of the server, such as redis://user:password@localhost:6379/0, or rediss:// for TLS.", Check: checkURI},
			{Name: "redis.command", Default: "SET", Allowed: []string{"SET", "HSET", "JSON.SET", "XADD", "LPUSH", "RPUSH", "SADD", "ZADD", "PUBLISH"}, Importance: "HIGH", Doc: "The command for each record."},
			{Name: "redis.key", Importance: "HIGH", Doc: "The key in Redis. ${topic} and ${key} are replaced with the record's topic and key. Defaults to ${topic}:${key} for SET, HSET and JSON.SET, and to ${topic} otherwise."},
			{Name: "redis.ttl", Type: connect.LongOption, Default: "0", Doc: "The time to live, in seconds, of keys written by SET, HSET or JSON.SET. 0 means that keys never expire."},
		},
	}
}

func checkURI(text string) error {
	if u, err := url.Parse(text); err != nil || u.Host == "" || u.Scheme != "redis" && u.Scheme != "rediss" {
		return errors.New("use an address such as redis://localhost:6379")
	}
	return nil
}

// timeout limits how long the connector waits for the server.
const timeout = 30 * time.Second

type sink struct {
	uri     string
	conn    redis.Conn // nil after an error
	command string
	key     string
	ttl     int
	values  convert.Plain
}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	s := &sink{uri: config["redis.uri"], command: config["redis.command"], key: config["redis.key"], ttl: config.Int("redis.ttl"), values: convert.NewPlain()}
	if s.key == "" {
		s.key = "${topic}"
		if commands[s.command] {
			s.key = "${topic}:${key}"
		}
	}
	return s, s.connect(ctx)
}

// connect connects to the server if the sink is not already connected.
func (s *sink) connect(ctx context.Context) (err error) {
	if s.conn == nil {
		s.conn, err = redis.DialURLContext(ctx, s.uri, redis.DialConnectTimeout(timeout), redis.DialReadTimeout(timeout), redis.DialWriteTimeout(timeout))
	}
	if err != nil {
		s.conn = nil
		return explain(err)
	}
	return nil
}

func (s *sink) Close() error {
	if s.conn == nil {
		return nil
	}
	err := s.conn.Close()
	s.conn = nil
	return err
}

// These lists contain error codes, which are the first word of a Redis error message.
var (
	temporary = []string{"LOADING", "OOM", "READONLY", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "BUSY", "NOREPLICAS", "MISCONF"}
	general   = []string{"NOAUTH", "NOPERM", "MOVED"} // not caused by the record
)

// hasCode reports whether err is a Redis error with one of the given codes.
func hasCode(err error, codes []string) bool {
	var refused redis.Error
	if !errors.As(err, &refused) {
		return false
	}
	code, _, _ := strings.Cut(string(refused), " ")
	return slices.Contains(codes, code)
}

// explain returns a *connect.RetryError unless the server rejected a command with a permanent error.
func explain(err error) error {
	var refused redis.Error
	if errors.As(err, &refused) && !hasCode(err, temporary) {
		return err
	}
	return &connect.RetryError{Err: err}
}

// Put pipelines the commands for all records. After a temporary error, the worker calls Put again with the same
// records, and Put resends all commands. If it resent only the commands that failed, an old value could replace a newer
// one with the same key.
func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	rejected, err := s.write(records)
	if err != nil {
		_ = s.Close()
		return err
	}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

func (s *sink) write(records []*connect.Record) (connect.Rejected, error) {
	rejected := connect.Rejected{}
	var sent []int // for each command sent, the index of its record
	for i, r := range records {
		all, err := s.commands(r)
		if err != nil {
			rejected[i] = err
			continue
		}
		for _, command := range all {
			if err := s.conn.Send(command[0].(string), command[1:]...); err != nil {
				return nil, explain(err)
			}
			sent = append(sent, i)
		}
	}
	if err := s.conn.Flush(); err != nil {
		return nil, explain(err)
	}
	for _, i := range sent {
		_, err := s.conn.Receive()
		if err == nil {
			continue
		}
		var retry *connect.RetryError
		if err = explain(err); errors.As(err, &retry) || hasCode(err, general) {
			return nil, err
		}
		rejected[i] = err
	}
	return rejected, nil
}

// commands returns the commands for a record.
func (s *sink) commands(r *connect.Record) ([][]any, error) {
	member, err := convert.KeyText(r.Key)
	if err != nil && (strings.Contains(s.key, "${key}") || s.command == "ZADD") {
		return nil, err
	}
	key := strings.NewReplacer("${topic}", r.Topic, "${key}", member).Replace(s.key)
	value, schema := debezium.Unwrap(r.Value), r.ValueSchema
	if row, ok := value.(*connect.Struct); ok {
		schema = row.Schema
	}
	if value == nil {
		if commands[s.command] {
			return [][]any{{"DEL", key}}, nil
		}
		return nil, errors.New("the record has no value")
	}
	text, err := s.values.Encode(schema, value)
	if err != nil {
		return nil, err
	}
	var all [][]any
	switch s.command {
	case "HSET", "XADD":
		all, err = s.fields(key, value)
	case "ZADD":
		all = [][]any{{"ZADD", key, text, member}}
	case "JSON.SET":
		all = [][]any{{"JSON.SET", key, "$", text}}
	default:
		all = [][]any{{s.command, key, text}}
	}
	if s.ttl > 0 && commands[s.command] {
		all = append(all, []any{"EXPIRE", key, s.ttl})
	}
	return all, err
}

// fields returns the commands for a value with fields.
func (s *sink) fields(key string, value any) ([][]any, error) {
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
		text, err := s.values.Encode(schema, value)
		write = append(write, name, text)
		return err
	}
	switch v := value.(type) {
	case *connect.Struct:
		for i, f := range v.Schema.Fields {
			if err := add(f.Name, f.Schema, v.Values[i]); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name, item := range v {
			if err := add(name, nil, item); err != nil {
				return nil, err
			}
		}
	default:
		return nil, fmt.Errorf("%s needs a value with fields (got %T); use a converter that produces objects, such as JsonConverter", s.command, value)
	}
	var all [][]any
	if len(write) > empty {
		all = append(all, write)
	}
	if s.command == "HSET" && len(remove) > 2 {
		all = append(all, remove)
	}
	return all, nil
}
