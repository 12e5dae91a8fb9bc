//go:build integration

package redis_test

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var seeds = flag.Int("seeds", 40, "the number of random schemas")

// dump is a script that makes the server list the content of the keys ARGV[1]:0, ARGV[1]:1 and so on, in hexadecimal.
const dump = `
local all = {}
for i = 0, ARGV[2] - 1 do
	local key, words = ARGV[1] .. ':' .. i, {}
	local kind = redis.call('TYPE', key).ok
	if kind == 'string' then words = {redis.call('GET', key)}
	elseif kind == 'list' then words = redis.call('LRANGE', key, 0, -1)
	elseif kind == 'set' then words = redis.call('SMEMBERS', key)
	elseif kind == 'hash' then words = redis.call('HGETALL', key)
	elseif kind == 'stream' then words = redis.call('XRANGE', key, '-', '+')[1][2] end
	local line = kind
	for _, word in ipairs(words) do line = line .. ' ' .. word:gsub('.', function(c) return string.format('%02x', c:byte()) end) end
	all[i + 1] = line .. ';'
end
return all`

// stored parses a line of dump.
func stored(t *testing.T, schema *connect.Schema, line string) any {
	kind, rest, _ := strings.Cut(strings.TrimSuffix(line, ";"), " ")
	var words [][]byte
	for word := range strings.SplitSeq(rest, " ") {
		b, _ := hex.DecodeString(word)
		words = append(words, b)
	}
	if kind != "hash" && kind != "stream" {
		return connecttest.ParseJSON(t, words[0])
	}
	object := map[string]any{}
	for _, f := range schema.Fields {
		object[f.Name] = nil
	}
	for i := 0; i < len(words); i += 2 {
		name, text := string(words[i]), words[i+1]
		switch f := schema.Fields[schema.Field(name)].Schema; {
		case f.Type == connect.TypeBytes && f.Name == "":
			object[name] = base64.StdEncoding.EncodeToString(text)
		case f.Type == connect.TypeString || !json.Valid(text):
			object[name] = string(text)
		default:
			object[name] = connecttest.ParseJSON(t, text)
		}
	}
	return object
}

func TestGeneratedValuesArriveEqual(t *testing.T) {
	server := connecttest.StartRedis(t)
	server.Query("CONFIG", "SET", "appendfsync", "no")
	judge := connecttest.Judge{NumericTimes: true, Refusals: "only the null fields"}
	for _, command := range []string{"SET", "HSET", "XADD", "RPUSH", "SADD"} {
		sink := open(t, server, map[string]string{"redis.command": command, "redis.key": "${topic}:${key}"})
		for seed := range *seeds {
			records := connecttest.Generated(fmt.Sprint(command, seed), seed, 20)
			err := sink.Put(t.Context(), records)
			lines := strings.Split(server.Query("EVAL", dump, "0", records[0].Topic, "20"), "\n")
			judge.Check(t, records, err, func(i int) any {
				if command == "HSET" && lines[i] == "none;" { // Redis has no empty hashes
					return map[string]any{"f0": nil, "f1": nil, "f2": nil, "f3": nil}
				}
				return stored(t, records[i].ValueSchema, lines[i])
			})
		}
	}
	judge.Finish(t)
}

func TestOutcomes(t *testing.T) {
	server := connecttest.StartRedis(t)
	text := &connect.Schema{Type: connect.TypeString}
	partial := connecttest.Row("a", text, "new", "large", text, string(debezium.DefaultPlaceholder))
	null := connecttest.Row("qty", &connect.Schema{Type: connect.TypeInt32, Optional: true, Default: int32(1)}, nil)
	const hash = "HSET t:k a old large kept"
	for _, test := range []struct {
		before, options      string
		key, value           any
		outcome, query, want string
	}{
		{hash, "command=HSET", "k", connecttest.Envelope("u", partial), "written", "HMGET t:k a large", "new\nkept"},
		{hash, "command=HSET", "k", map[string]any{"a": "new", "large": string(debezium.DefaultPlaceholder)}, "written", "HMGET t:k a large", "new\nkept"},
		{"", "command=HSET", "k", connecttest.Envelope("c", partial), "rejected", "DBSIZE", "0"},
		{"SET t:k old", "", "k", connecttest.Envelope("u", partial), "rejected", "GET t:k", "old"},
		{"", "command=XADD", "k", partial, "rejected", "DBSIZE", "0"},
		{"", "command=RPUSH", "k", partial, "written", "LINDEX t 0", `{"a":"new"}`},
		{"", "", "k", null, "written", "GET t:k", `{"qty":null}`},
		{"", "command=XADD", "k", null, "rejected", "DBSIZE", "0"},
		{"", "", []byte{1, 0x80}, "x", "written", "GET t:\x01\x80", "x"},
		{"", "command=ZADD", "k", math.Inf(-1), "written", "ZSCORE t k", "-inf"},
		{"", "command=ZADD", "k", int64(1 << 53), "written", "ZSCORE t k", "9007199254740992"},
		{"", "command=ZADD", "k", int64(1<<53 + 1), "rejected", "DBSIZE", "0"},
		{"", "command=ZADD", "k", math.NaN(), "rejected", "DBSIZE", "0"},
		{"", "ttl=1000", "k", "x", "written", "PERSIST t:k", "1"},
		{"", "command=HSET ttl=1000", "k", partial, "written", "PERSIST t:k", "1"},
		{"SET t:k other", "command=HSET ttl=1000", "k", partial, "rejected", "TTL t:k", "-1"},
		{"", "ttl=9223372036854775807", "k", "x", "failed", "DBSIZE", "0"},
		{"", "command=JSON.SET", "k", "1", "failed", "DBSIZE", "0"}, // the server lacks the module
		{"", "wait.replicas=1 wait.timeout=1", "k", "x", "retried", "GET t:k", "x"},
		{"ACL SETUSER writer on >secret ~* +get", "username=writer password=secret", "k", "x", "failed", "DBSIZE", "0"},
		{"CONFIG SET maxmemory 1", "", "k", "x", "retried", "DBSIZE", "0"},
	} {
		server.Query("FLUSHALL")
		if test.before != "" {
			server.Query(strings.Fields(test.before)...)
		}
		options := map[string]string{}
		for _, option := range strings.Fields(test.options) {
			name, value, _ := strings.Cut(option, "=")
			options["redis."+name] = value
		}
		err := open(t, server, options).Put(t.Context(), []*connect.Record{connecttest.Record("t", 0, test.key, test.value)})
		if got := server.Query(strings.Fields(test.query)...); connecttest.Outcome(err) != test.outcome || got != test.want {
			t.Errorf("%s, %v: %s (%v) and %q, want %s and %q", test.options, test.value, connecttest.Outcome(err), err, got, test.outcome, test.want)
		}
	}
}
