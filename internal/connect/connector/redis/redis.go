// Package redis implements a connector that writes records to Redis or Valkey.
package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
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
		Class: "com.redis.kafka.connect.RedisSinkConnector", Version: version, Sink: newSink, Probe: probe, Others: others,
		Options: []connect.Option{
			{Name: "redis.uri", Required: true, Importance: "HIGH", Doc: "The address of the server, such as redis://user:password@localhost:6379/0, or rediss:// for TLS.", Check: checkURI},
			{Name: "redis.username", Doc: "The user to log in as, if redis.uri names none."},
			{Name: "redis.password", Type: connect.PasswordOption, Doc: "The password, if redis.uri contains none."},
			{Name: "redis.tls", Type: connect.BoolOption, Default: "false", Doc: "Whether to use TLS even if redis.uri begins with redis://."},
			{Name: "redis.wait.replicas", Type: connect.IntOption, Default: "0", Importance: "LOW", Doc: "How many replicas must have a record before it counts as written."},
			{Name: "redis.wait.timeout", Type: connect.LongOption, Default: "1000", Importance: "LOW", Doc: "How many milliseconds the connector waits for the replicas before it counts that as an error, and waits again."},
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

	// These fields track the current batch. After an error, Put receives the same records again.
	written     map[int]bool // by index: the records that the server has acknowledged
	unconfirmed []int        // those of them that were written on conn, and that too few replicas have so far
	rejected    connect.Rejected
}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	s := &sink{config: config, uri: config["redis.uri"], command: config["redis.command"], key: config["redis.key"], ttl: config.Int("redis.ttl"), values: convert.NewPlain()}
	if config.Bool("redis.tls") {
		_, rest, _ := strings.Cut(s.uri, "://")
		s.uri = "rediss://" + rest
	}
	// The library takes a name without a password for the password, as redis-cli does.
	if u, err := url.Parse(s.uri); err == nil && u.User != nil && config["redis.password"] != "" {
		if _, hasPassword := u.User.Password(); !hasPassword {
			u.User = url.UserPassword(u.User.Username(), config["redis.password"])
			s.uri = u.String()
		}
	}
	s.startBatch()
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
		isBadPath := strings.HasPrefix(err.Error(), "invalid database") // the library's error has no type
		if isBadPath || hasCode(err, badLogin) {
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
	for _, record := range s.unconfirmed { // the next connection may lead to a server that lacks them
		delete(s.written, record)
	}
	s.unconfirmed = nil
	return err
}

// These lists contain the beginnings of error messages. Any other error is an outage, because proxies have their own.
var (
	permanent = []string{
		"NOAUTH", "NOPERM", "WRONGPASS", "DENIED", "MOVED", "ASK", "REDIRECT", "ERR unknown command", "ERR invalid expire time", "ERR Protocol error",
	}
	badValue = []string{
		"ERR value is not a valid float", "ERR resulting score is not a number", "ERR string exceeds maximum allowed size",
		"ERR Elements are too large", "SYNTAXERR", "LIMIT", // the last two are from Valkey's JSON module
	}
	badLogin  = []string{"ERR invalid", "ERR AUTH", "ERR Client sent AUTH", "ERR DB index", "ERR SELECT", "ERR wrong number"}
	wrongType = []string{"WRONGTYPE", "Existing key has wrong Redis type"}
)

// badJSON matches the errors of RedisJSON's parser.
var badJSON = regexp.MustCompile(` at line \d+ column \d+`)

// blamesRecord reports whether a record has caused the server's error. If all records share a key, none of them is to
// blame for the key's type.
func (s *sink) blamesRecord(err redis.Error) bool {
	return hasCode(err, badValue) || hasCode(err, wrongType) && strings.Contains(s.key, "${key}") || badJSON.MatchString(string(err))
}

// hasCode reports whether err is a Redis error that begins with one of the given texts.
func hasCode(err error, codes []string) bool {
	var refused redis.Error
	return errors.As(err, &refused) && slices.ContainsFunc(codes, func(code string) bool { return strings.HasPrefix(string(refused), code) })
}

// explain returns a *connect.RetryError unless the error is permanent.
func explain(err error) error {
	switch {
	case hasCode(err, []string{"MOVED", "ASK"}):
		return fmt.Errorf("the server is part of a Redis Cluster, but the connector needs a single server or a proxy: %w", err)
	case hasCode(err, permanent):
		return err
	case hasCode(err, wrongType):
		err = fmt.Errorf("%w; delete or rename that key, or set redis.key", err)
	}
	return transient.Network(err)
}

// Put pipelines the commands for all records. After a temporary error, the worker calls Put again with the same records.
//
// A command that adds an entry is not sent again once the server has acknowledged it. Other commands are all sent again,
// because otherwise an old value could replace a newer one with the same key.
func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	failure := s.write(records)
	if failure != nil && !transient.Is(failure) {
		_ = s.Close()
		s.startBatch()
		return failure
	}
	if err := s.awaitReplicas(); err != nil {
		return cmp.Or(failure, err)
	}
	if failure != nil {
		_ = s.Close() // after a failover, the address may lead to another server
		return failure
	}
	rejected := s.rejected
	s.startBatch()
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

func (s *sink) startBatch() {
	s.written, s.unconfirmed, s.rejected = map[int]bool{}, nil, connect.Rejected{}
}

// appends reports whether the sink's command has another effect each time that it is sent.
func (s *sink) appends() bool {
	return s.command == "XADD" || s.command == "LPUSH" || s.command == "RPUSH" || s.command == "PUBLISH"
}

func (s *sink) markWritten(record int) {
	s.written[record] = true
	s.unconfirmed = append(s.unconfirmed, record)
}

// command is a command with its arguments.
type command struct {
	record int // index in the batch
	words  []any
}

func (s *sink) write(records []*connect.Record) error {
	var writes, expiries []command
	for i, r := range records {
		if s.written[i] || s.rejected[i] != nil {
			continue
		}
		all, err := s.commands(r)
		if err != nil {
			s.rejected[i] = err
			continue
		}
		for _, words := range all {
			writes = append(writes, command{i, words})
		}
	}
	if err := s.run(writes); err != nil || s.appends() {
		return err
	}
	// EXPIRE has to wait for the result of the write. If that fails, the key holds another application's data.
	for _, c := range writes {
		if s.ttl > 0 && (c.words[0] == "HSET" || c.words[0] == "HDEL" || c.words[0] == "JSON.SET") && s.rejected[c.record] == nil {
			expiries = append(expiries, command{c.record, []any{"EXPIRE", c.words[1], s.ttl}})
		}
	}
	if err := s.run(expiries); err != nil {
		return err
	}
	for _, c := range writes {
		s.markWritten(c.record)
	}
	return nil
}

// run pipelines commands, and rejects the records that the server blames. It reads all replies even after an error,
// because the server may have executed the later commands.
func (s *sink) run(all []command) (failure error) {
	for _, c := range all {
		if err := s.conn.Send(c.words[0].(string), c.words[1:]...); err != nil {
			return explain(err)
		}
	}
	if err := s.conn.Flush(); err != nil {
		return explain(err)
	}
	appends := s.appends()
	for _, c := range all {
		_, err := s.conn.Receive()
		if err == nil {
			if appends {
				s.markWritten(c.record)
			}
			continue
		}
		refused, isReply := errors.AsType[redis.Error](err)
		if !isReply {
			return cmp.Or(failure, explain(err))
		}
		if err = fmt.Errorf("%s %.200q: %w", c.words[0], c.words[1], err); s.blamesRecord(refused) {
			s.rejected[c.record] = err
		} else if failure == nil {
			failure = explain(err)
		}
	}
	return failure
}

// awaitReplicas waits until redis.wait.replicas replicas have all writes. WAIT undoes nothing, and covers only the writes
// of its own connection. So if the replicas lag, the sink keeps the connection, and the next attempt only waits again.
func (s *sink) awaitReplicas() error {
	wanted := s.config.Int("redis.wait.replicas")
	if wanted <= 0 || len(s.unconfirmed) == 0 {
		s.unconfirmed = nil
		return nil
	}
	limit := s.config.Milliseconds("redis.wait.timeout")
	if limit <= 0 || limit > timeout/2 {
		limit = timeout / 2
	}
	count, err := redis.Int(s.conn.Do("WAIT", wanted, limit.Milliseconds()))
	if err != nil {
		isDemoted := hasCode(err, []string{"UNBLOCKED", "ERR WAIT cannot be used with"})
		if s.conn.Err() != nil || isDemoted {
			_ = s.Close()
		}
		return explain(fmt.Errorf("WAIT: %w", err))
	}
	if count < wanted {
		return &connect.RetryError{Err: fmt.Errorf("%d replicas have the records, but redis.wait.replicas is %d", count, wanted)}
	}
	s.unconfirmed = nil
	return nil
}

// WritesInBulk makes the worker keep the batches large, unless they stay slow.
func (*sink) WritesInBulk() {}

// DeletesByKey implements host.KeyedSink. Keys that expire are a cache, which need not be whole.
func (s *sink) DeletesByKey(context.Context, *connect.Record) (bool, error) {
	return commands[s.command] && strings.Contains(s.key, "${key}") && s.ttl <= 0, nil
}
