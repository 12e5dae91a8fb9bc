package streams_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/streams"
)

// branches appends the values of each key in several stores, each behind an unnamed repartition topic. Each filter shifts the
// generated names by one, and each branch by seven.
func branches(filters int, stores ...string) func(*streams.Builder) {
	return func(b *streams.Builder) {
		in := stream(b, "in")
		for range filters {
			in = in.Filter(func(_, _ string) bool { return true })
		}
		for _, store := range stores {
			in.Repartition().GroupByKey().Reduce(func(all, v string) string { return all + v }, kv(store)).ToStream().To(topicOf(store))
		}
	}
}

func generatedTopic(index int) string {
	return fmt.Sprintf("app-KSTREAM-REPARTITION-%010d-repartition", index)
}

func TestRenamedRepartitionKeepsItsRecordsInOrder(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t, "x", "y", "z")
		c.runToEnd(config, branches(0, "x", "y"))
		var x, y string
		for _, version := range []func(*streams.Builder){
			branches(1, "x", "y"),
			branches(7, "x", "y"),      // x has the first name of y
			branches(0, "x", "y"),      // a rollback
			branches(0, "z", "y", "x"), // z has the first name of x
			branches(0, "z", "y", "x"),
		} {
			c.sendNow(generatedTopic(1), "k", "x") // as the last version can leave them
			c.sendNow(generatedTopic(8), "k", "y")
			c.sendNow("in", "k", ".")
			x, y = x+"x.", y+"y."
			r := c.run(config, version)
			c.waitUntilCommitted(r)
			c.waitForTable("x", map[string]string{"k": x})
			c.waitForTable("y", map[string]string{"k": y})
			r.close()
		}
		c.waitForTable("z", map[string]string{"k": ".."})
	})
}

func TestRenamedRepartitionRunsBesideTheLastVersion(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "x": 1})
	c.waitUntilCommitted(c.run(streams.Config{}, branches(0, "x")))
	next := c.run(streams.Config{}, branches(1, "x"))
	waitUntil(t, "the new version has a task", func() bool { return len(next.app.Tasks()) > 0 })
}

func TestRemedyForALeftRepartitionWorksUnderTraffic(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"payments": 2, "limits": 2, "out": 1})
		config.StopTimeout = time.Minute
		version := func(name string) func(*streams.Builder) {
			return func(b *streams.Builder) {
				rekeyed := streams.SelectKey(stream(b, "payments"), value)
				streams.JoinStreamTable(rekeyed, table(b, "limits", kv("limits")), first, streams.WithName(name)).To(topicOf("out"))
			}
		}
		runAlone := func(name string) {
			before := c.recordsIn("out")
			r := c.run(config, version(name))
			waitUntil(t, "results", func() bool {
				if r.app.State() == streams.StateFailed {
					t.Fatal(r.wantFailure())
				}
				return c.recordsIn("out") > before+60
			})
			r.close()
		}
		c.send("limits", "ann", "5", 1)
		c.keepBusy("ann", "payments", "payments", "limits")
		runAlone("old")
		c.sendNow("app-old-repartition", "ann", "left by instances that stopped together")
		c.run(config, version("new")).wantFailure("run a single instance of the last version until it has caught up, and stop it")
		runAlone("old")
		runAlone("new")
	})
}

// Java knows no manifest, and uses the generated name.
func TestRepartitionFollowsJavaToItsGeneratedName(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "x")
	c.runToEnd(streams.Config{}, branches(0, "x"))
	c.runToEnd(streams.Config{}, branches(1, "x"))
	c.check(c.admin.CreateTopic(t.Context(), 1, 1, nil, generatedTopic(2)))
	c.sendNow(generatedTopic(2), "k", "done")
	c.sendNow(generatedTopic(2), "k", "left")
	commit := kadm.Offsets{generatedTopic(2): {0: {Topic: generatedTopic(2), At: 1, LeaderEpoch: -1}}}
	c.check(nil, c.admin.CommitAllOffsets(t.Context(), "app", commit))
	c.run(streams.Config{}, branches(1, "x"))
	c.waitForTable("x", map[string]string{"k": "left"})
}

func TestRepartitionIsKeptOnlyWithProof(t *testing.T) {
	t.Parallel()
	// A version is a list of branches from "in" to "out", with a letter for each operator.
	version := func(text string) func(*streams.Builder) {
		return func(b *streams.Builder) {
			in := stream(b, "in")
			for branch := range strings.FieldsSeq(text) {
				s := in
				for _, operator := range branch {
					switch operator {
					case 'f':
						s = s.Filter(func(_, _ string) bool { return true })
					case 'F':
						s = s.Filter(func(_, _ string) bool { return true }, streams.WithName("named"))
					case 'm':
						s = streams.MapValues(s, same).WithSerdes(plain, plain)
					case 'k':
						s = streams.SelectKey(s, value).WithSerdes(plain, plain)
					case 'R':
						s = s.Repartition()
					case 'P':
						s = s.Repartition(streams.WithPartitions(3))
					case 'a', 'b':
						s.GroupByKey().Count(counts(string(operator)))
					}
				}
				s.To(topicOf("out"))
			}
		}
	}
	for _, test := range []struct {
		before, after string
		topic         int
		isKept        bool
	}{
		{"R", "FRf", 1, true},
		{"R", "fRa", 1, true},
		{"RR", "fRRR", 5, true},
		{"kRa", "fkRkRa", 2, true},
		{"R R", "R Rf", 6, true},
		{"Ra", "Ram", 1, true},
		{"Rm", "mR", 1, false},
		{"R", "fP", 1, false},
		{"R R", "fffffR R", 6, false},
		{"Rm Rm", "Rm Rm Rm", 1, false},
		{"Rm", "Rm Rm", 1, false},
		{"Rm Rm", "Rm Rm", 1, true},
		{"Rab", "Ra Rb", 1, false},
		{"Ra", "Rb mRa", 1, false},
	} {
		t.Run(test.before+" to "+test.after, func(t *testing.T) {
			t.Parallel()
			c := startInOut(t)
			c.runToEnd(streams.Config{}, version(test.before))
			c.sendNow(generatedTopic(test.topic), "k", "left")
			r := c.run(streams.Config{}, version(test.after))
			if test.isKept {
				c.waitForTable("out", map[string]string{"k": "left"})
			} else {
				r.wantFailure("still has records")
			}
		})
	}
}
