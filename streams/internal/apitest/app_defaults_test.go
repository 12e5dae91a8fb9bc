package streams_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
)

// countByValue counts the records of "lines" behind a repartition topic.
func countByValue(b *streams.Builder) {
	printCounts(streams.GroupBy(stream(b, "lines"), value).Count(counts("n")))
}

func TestCountsAreExactAfterAKillByDefault(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 2, "out": 1})
	send := func(records int) {
		for i := range records {
			c.send("lines", fmt.Sprint(i), string(rune('a'+i%5)), int64(i))
		}
		c.flush()
	}
	victim := startProcess(t, brokerEnv+"="+c.addr, defaultsEnv+"=1")
	send(600)
	c.waitForTable("out", map[string]string{"a": "120", "b": "120", "c": "120", "d": "120", "e": "120"})
	send(600)
	victim.Kill()
	startProcess(t, brokerEnv+"="+c.addr, defaultsEnv+"=1")
	send(5)
	c.wantCounts("out", 241)
}

func TestAppStopsAtInputThatWasDeletedUnread(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		c.sendKeys("aaaaa")
		r := c.run(config, countOnDisk)
		c.waitForTable("out", map[string]string{"a": "5"})
		r.close()
		c.sendKeys(strings.Repeat("x", 95) + "b")
		c.trim("in", 100)

		for range 2 { // a restart does not get past the gap
			err := c.run(config, countOnDisk).wantFailure("offsets 5 to 99 of in-0", "let ErrorHandlers.OnGap return Skip")
			if gap, ok := errors.AsType[*streams.GapError](err); !ok || gap.Records != 95 {
				t.Errorf("got %+v", gap)
			}
		}

		config.Errors.OnGap = skipGap
		r = c.run(config, countOnDisk)
		c.waitForTable("out", map[string]string{"a": "5", "b": "1"})
		if m := r.app.Metrics(); m.Gaps != 1 || m.MissedRecords != 95 {
			t.Errorf("got %d gaps with %d records", m.Gaps, m.MissedRecords)
		}
	})
}

func skipGap(*streams.GapError) streams.ErrorAction { return streams.Skip }

func TestMissingPermissionForTransactionsIsNamed(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 1, "out": 1},
		gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		gregortest.With("allow.everyone.if.no.acl.found", "true"))
	c.check(c.admin.CreateACLs(t.Context(), kadm.NewACLs().TransactionalIDs("app-").Allow("User:other").AllowHosts("*").
		Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternPrefixed)))
	c.run(streams.Config{}, countByValue).wantFailure(`gregor user allow USER --right 'write=transactional-id:app-*'`)
}

func TestMissingPermissionsAreNamed(t *testing.T) {
	t.Parallel()
	const grants = `run "gregor user allow USER --group app --consume lines --produce out --consume 'app-*' --produce 'app-*' ` +
		`--right 'create=app-*' --right 'delete=app-*' --right 'alter-configs=app-*' --right 'write=transactional-id:app-*'"`
	deny := func(op kadm.ACLOperation) *kadm.ACLBuilder {
		return kadm.NewACLs().Deny("User:ANONYMOUS").DenyHosts("*").Operations(op).ResourcePatternType(kadm.ACLPatternPrefixed)
	}
	for name, test := range map[string]struct {
		denied   *kadm.ACLBuilder
		resource string
	}{
		"describe the input":      {deny(kadm.OpAll).Topics("lines"), "topic lines"},
		"read the input":          {deny(kadm.OpRead).Topics("lines"), "lines"},
		"describe the group":      {deny(kadm.OpAll).Groups("app"), "group app"},
		"join the group":          {deny(kadm.OpRead).Groups("app"), "group app"},
		"create its own topics":   {deny(kadm.OpCreate).Topics("app-"), "create topic app-"},
		"describe its own topics": {deny(kadm.OpAll).Topics("app-"), "app-"},
		"read its own topics":     {deny(kadm.OpRead).Topics("app-"), "app-"},
		"write its own topics":    {deny(kadm.OpWrite).Topics("app-"), "app-"},
		"describe the output":     {deny(kadm.OpAll).Topics("out"), "out"},
		"write the output":        {deny(kadm.OpWrite).Topics("out"), "out"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"lines": 1, "out": 1},
				gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
				gregortest.With("allow.everyone.if.no.acl.found", "true"))
			c.send("lines", "k", "v", 1)
			c.flush()
			c.check(c.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:ANONYMOUS").AllowHosts("*").Operations(kadm.OpAll).
				Topics("*").Groups("*").ResourcePatternType(kadm.ACLPatternLiteral)))
			c.check(c.admin.CreateACLs(t.Context(), test.denied))
			c.check(c.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:other").AllowHosts("*").Operations(kadm.OpCreate).
				Clusters().ResourcePatternType(kadm.ACLPatternLiteral))) // or else everyone may create any topic
			log := &logBook{}
			err := c.run(streams.Config{Logger: log.logger()}, countByValue).wantFailure("AUTHORIZATION_FAILED", grants)
			problem, _, _ := strings.Cut(fmt.Sprint(err), grants)
			if !strings.Contains(problem, test.resource) || strings.Contains(problem+log.String(), "does not exist") {
				t.Errorf("want a denial of %s, got %v\n%s", test.resource, err, log)
			}
		})
	}
}

// These settings were valid while applications ran without transactions by default.
func TestSettingsThatRuleOutTransactionsAreNamed(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 1, "out": 1})
	c.run(streams.Config{CommitInterval: time.Hour}, countByValue).wantFailure("lower Config.CommitInterval", "Config.AtLeastOnce")
	withoutIdempotence := []kgo.Opt{kgo.DisableIdempotentWrite()}
	c.run(streams.Config{ClientOptions: withoutIdempotence}, countByValue).wantFailure("Config.ClientOptions", "Config.AtLeastOnce")
}

func TestAppStopsAtARecreatedInput(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	config := streams.Config{StateDir: t.TempDir()}
	r := c.run(config, countOnDisk)
	c.sendKeys("aaa")
	c.waitUntilCommitted(r)
	c.recreate("in")
	r.wantFailure(`topic "in" was deleted and created again`)
	c.run(config, countOnDisk).wantFailure(`topic "in" was deleted and created again`)

	config.Errors.OnGap = skipGap
	c.run(config, countOnDisk)
	c.sendKeys("ab")
	c.waitForTable("out", map[string]string{"a": "4", "b": "1"})
}

func TestTransactionsCommitWithTheRequestsOfKafka3(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	c.sendKeys("abcde")
	c.run(streams.Config{StateDir: t.TempDir(), ClientOptions: []kgo.Opt{kgo.MaxVersions(kversion.V3_9_0())}}, countOnDisk)
	c.wantCounts("out", 1)
}
