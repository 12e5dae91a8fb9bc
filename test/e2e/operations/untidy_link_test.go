//go:build integration

package operations

import (
	"slices"
	"strings"
	"testing"
)

// linkUntidy links a new cluster with an untidy one, and then makes changes on the new one that the link does not undo.
func linkUntidy(t *testing.T, stream uint64, filters string) (u *untidy, source, c *cluster) {
	t.Parallel()
	u = newUntidy(stream)
	source, c = startCluster(t, 1, u.flags()...), startCluster(t, 1, untidyFlags...)
	u.build(source)
	c.Run("gregor link create old --from %s %s", source.Nodes[0].Address, filters)
	c.Eventually("the link has copied what it can", func() bool {
		original, copied := takeSurvey(source), takeSurvey(c)
		return !slices.ContainsFunc(original.differences(copied), func(i item) bool {
			return i.kind == "records" || i.kind == "position" || i.kind == "ACL"
		})
	})
	topic := func() string { return u.topics[u.IntN(len(u.topics))] }
	c.Run("gregor group reset %[1]s-readers --topic %[1]s:0 --to %d", topic(), 25+u.IntN(5))
	c.Run("gregor group reset %[1]s-workers --topic %[1]s:0 --to %d", topic(), 6+u.IntN(4))
	c.Run("gregor config set --topic %s retention.ms=86400000", topic())
	c.Run("gregor config set --group %s-workers share.record.lock.duration.ms=20000", topic())
	c.Run("gregor user revoke guest --right read=%s --deny", topic())
	return u, source, c
}

func expectKinds(c *cluster, got []string, want ...string) {
	if c.Helper(); !slices.Equal(got, want) {
		c.Errorf("the two sides differ in %q, want %q", got, want)
	}
}

func TestUntidyPromotion(t *testing.T) {
	_, source, c := linkUntidy(t, 1, "--topics 'shop-.*'")
	for _, command := range []string{"verify old", "promote old --ignore-users"} {
		if out, err := c.Try("gregor link " + command); err == nil || !strings.Contains(out, "records would be skipped") {
			t.Fatalf("%s has not stopped at a group that would skip records", command)
		}
	}
	out := c.Run("gregor link promote old --ignore-users --ignore-differences")
	original := takeSurvey(source)
	expectKinds(c, expectPrinted(c, original, takeSurvey(c), out), "ACL", "group config", "node setting", "position", "quota", "topic config")

	followRemedies(c, out)
	c.AwaitHealthy()
	if rest := original.differences(takeSurvey(c)); len(rest) > 0 {
		t.Errorf("the printed remedies have not mended %v", rest)
	}
}

func TestUntidyFailover(t *testing.T) {
	u, source, c := linkUntidy(t, 2, "--exclude-topics _schemas")
	c.Run("gregor link pause old --topic %s", u.topics[0])
	_, _ = c.Try("gregor link verify old") // it asks the leaders, which then know of the pause
	source.Produce(u.topics[0], 10, 20)
	source.Run("gregor group reset %[1]s-readers --topic %[1]s --to 21", u.topics[0])
	_, _ = c.Try("gregor link verify old") // it fails, but only after a round that has seen the changes
	original := takeSurvey(source)
	source.Nodes[0].Kill()
	c.Eventually("the link misses its source", func() bool {
		out, _ := c.Try("gregor link status old -o json")
		return strings.Contains(out, `"error"`)
	})
	out := c.Run("gregor link failover old")
	expectKinds(c, expectPrinted(c, original, takeSurvey(c), out),
		"ACL", "group config", "node setting", "position", "quota", "records", "schema 1", "topic config")
}
