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
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// commands contains the commands that write a record. The map value is true if each record gets its own Redis key.
var commands = map[string]bool{
	"SET": true, "HSET": true, "JSON.SET": true, "XADD": false, "LPUSH": false, "RPUSH": false, "SADD": false, "ZADD": false, "PUBLISH": false,
}

// Plugin returns the connector.
func Plugin(version string) *connect.Plugin {
	return &connect.Plugin{
		Class: "com.redis.kafka.connect.RedisSinkConnector", Version: version, Sink: newSink, Others: others,
		Options: []connect.Option{
			{Name: "redis.uri", Required: true, Importance: "HIGH", Doc: "The address of the server, such as redis://user:password@localhost:6379/0, or rediss:// for TLS.", Check: checkURI},
			{Name: "redis.username", Doc: "The user to log in as, if redis.uri names none."},
			{Name: "redis.password", Type: connect.PasswordOption, Doc: "The password, if redis.uri contains none."},
			{Name: "redis.tls", Type: connect.BoolOption, Default: "false", Doc: "Whether to use TLS even if redis.uri begins with redis://."},
			{Name: "redis.wait.replicas", Type: connect.IntOption, Default: "0", Importance: "LOW", Doc: "How many replicas must have a record before it counts as written."},
			{Name: "redis.wait.timeout", Type: connect.LongOption, Default: "1000", Importance: "LOW", Doc: "How many milliseconds the connector waits for the replicas before it writes the records again."},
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
	config  connect.Config
	uri     string
	conn    redis.Conn // nil after an error
	command string
	key     string
	ttl     int
	values  convert.Plain
}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	s := &sink{config: config, uri: config["redis.uri"], command: config["redis.command"], key: config["redis.key"], ttl: config.Int("redis.ttl"), values: convert.NewPlain()}
	if config.Bool("redis.tls") {
		_, rest, _ := strings.Cut(s.uri, "://")
		s.uri = "rediss://" + rest
	}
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
		s.conn, err = redis.DialURLContext(ctx, s.uri, redis.DialConnectTimeout(timeout), redis.DialReadTimeout(timeout), redis.DialWriteTimeout(timeout),
			redis.DialUsername(s.config["redis.username"]), redis.DialPassword(s.config["redis.password"]))
	}
	if err != nil {
		s.conn = nil
		if strings.HasPrefix(err.Error(), "invalid database") { // the library's error for the path in redis.uri has no type
			return err
		}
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

// These lists contain the beginnings of Redis error messages. Any other error is about the command's own key or value.
var (
	temporary = []string{
		"LOADING", "OOM", "READONLY", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "BUSY", "NOREPLICAS", "MISCONF", "UNBLOCKED", "ERR max number of clients",
	}
	general = []string{ // not caused by the record
		"NOAUTH", "NOPERM", "WRONGPASS", "DENIED", "MOVED", "ASK", "REDIRECT", "ERR unknown command", "ERR invalid expire time", "ERR Protocol error",
	}
)

// hasCode reports whether err is a Redis error that begins with one of the given texts.
func hasCode(err error, codes []string) bool {
	var refused redis.Error
	return errors.As(err, &refused) && slices.ContainsFunc(codes, func(code string) bool { return strings.HasPrefix(string(refused), code) })
}

// explain returns a *connect.RetryError unless the error is permanent.
func explain(err error) error {
	var refused redis.Error
	switch {
	case hasCode(err, []string{"MOVED", "ASK"}):
		return fmt.Errorf("the server is part of a Redis Cluster, but the connector needs a single server or a proxy: %w", err)
	case errors.As(err, &refused) && !hasCode(err, temporary):
		return err
	}
	return transient.Network(err)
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

// command is a command with its arguments.
type command struct {
	record int // index in the batch
	words  []any
}

func (s *sink) write(records []*connect.Record) (connect.Rejected, error) {
	rejected := connect.Rejected{}
	var writes, expiries []command
	for i, r := range records {
		all, err := s.commands(r)
		if err != nil {
			rejected[i] = err
			continue
		}
		for _, words := range all {
			writes = append(writes, command{i, words})
		}
	}
	if err := s.run(writes, rejected); err != nil {
		return nil, err
	}
	// EXPIRE has to wait for the result of the write. If that fails, the key holds another application's data.
	for _, c := range writes {
		if s.ttl > 0 && (c.words[0] == "HSET" || c.words[0] == "HDEL" || c.words[0] == "JSON.SET") && rejected[c.record] == nil {
			expiries = append(expiries, command{c.record, []any{"EXPIRE", c.words[1], s.ttl}})
		}
	}
	if err := s.run(expiries, rejected); err != nil {
		return nil, err
	}
	return rejected, s.awaitReplicas()
}

// run pipelines commands, and adds the records whose commands the server refuses to rejected.
func (s *sink) run(all []command, rejected connect.Rejected) error {
	for _, c := range all {
		if err := s.conn.Send(c.words[0].(string), c.words[1:]...); err != nil {
			return explain(err)
		}
	}
	if err := s.conn.Flush(); err != nil {
		return explain(err)
	}
	for _, c := range all {
		_, err := s.conn.Receive()
		if err == nil {
			continue
		}
		var refused redis.Error
		if !errors.As(err, &refused) || hasCode(err, temporary) || hasCode(err, general) {
			return explain(err)
		}
		rejected[c.record] = fmt.Errorf("%s %.200q: %w", c.words[0], c.words[1], err)
	}
	return nil
}

// awaitReplicas waits until redis.wait.replicas replicas have all writes.
func (s *sink) awaitReplicas() error {
	wanted := s.config.Int("redis.wait.replicas")
	if wanted <= 0 {
		return nil
	}
	limit := s.config.Milliseconds("redis.wait.timeout")
	if limit <= 0 || limit > timeout/2 {
		limit = timeout / 2
	}
	count, err := redis.Int(s.conn.Do("WAIT", wanted, limit.Milliseconds()))
	if err != nil {
		return explain(err)
	}
	if count < wanted {
		return &connect.RetryError{Err: fmt.Errorf("%d replicas have the records, but redis.wait.replicas is %d", count, wanted)}
	}
	return nil
}
