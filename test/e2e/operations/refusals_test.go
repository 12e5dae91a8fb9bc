//go:build integration

package operations

import (
	"fmt"
	"strings"
	"testing"
)

func TestClientsTakeRefusals(t *testing.T) {
	t.Parallel()
	shared := startCluster(t, 1, fewPartitions...)
	for _, name := range clientNames {
		t.Run(name, func(t *testing.T) {
			c := *shared
			c.T = t
			c.Run("gregor topic create %s -p 7 -c key.index.enable=true", name)
			client := drive(&c, name)
			// expect returns the match of an expression in the results of a command.
			expect := func(expression, format string, arguments ...any) string {
				t.Helper()
				results := strings.Join(client(format, arguments...), " | ")
				t.Logf("%s: %s", fmt.Sprintf(format, arguments...), results)
				return c.Find(results, expression)
			}
			const written = `^ok (\d+)$`

			if name == "java" { // the others drop the broker's message; their drivers use the settings that it names
				expect("^ok", "producer round-robin")
				expect("refused.*partitioner=murmur2_random in librdkafka.*NewMurmur2Partitioner in sarama", "append %s ada none a b", name)
			}
			expect("^ok", "producer default")
			if name == "librdkafka" || name == "sarama" {
				expect("^refused", "append %s ada none misplaced", name)
				expect("^ok", "producer murmur2")
			}
			version := expect(written, "append %s ada none first", name)
			conflict := "^refused"
			if name == "java" {
				conflict += ".*conflict: .* is at version " + version
			}
			expect(conflict, "append %s ada none stale", name)
			version = expect(written, "append %s ada %s second", name, version)
			expect("^refused", "append %s ada none stale-1 stale-2 stale-3", name)
			version = expect(written, "append %s ada %s third", name, version)

			expect("^ok", "producer transactional")
			expect("^ok", "begin")
			expect(written, "append %s bob none aborted", name)
			c.Find(c.Run("! echo rival | gregor produce %s --key bob --expect none", name), "still open")
			expect("^refused", "append %s ada none stale", name)
			if name != "franz-go" { // it would commit the other records, so the program has to abort
				expect("^failed", "commit")
			}
			expect("^ok", "abort")
			expect("^ok", "begin")
			expect(written, "append %s bob none committed", name)
			expect(written, "append %s ada %s fourth", name, version)
			expect("^ok", "commit")
			c.Eventually("only the accepted records are committed", func() bool {
				return c.Run("gregor consume %s --key ada && gregor consume %[1]s --key bob", name) == "first\nsecond\nthird\nfourth\ncommitted\n"
			})
		})
	}
}
