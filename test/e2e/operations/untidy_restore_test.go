//go:build integration

package operations

import (
	"slices"
	"strings"
	"testing"
)

// backUpUntidy returns a survey of an untidy cluster, and the bucket with its backup. The cluster is gone.
func backUpUntidy(t *testing.T, stream uint64) (u *untidy, original survey, bucket string) {
	t.Parallel()
	u, bucket = newUntidy(stream), "file://"+t.TempDir()
	c := startCluster(t, 1, append(u.flags(), "--bucket", bucket, "--set", "remote.log.manager.task.interval.ms=300")...)
	c.Eventually("the backup runs", c.Succeeds("gregor backup start"))
	u.build(c)
	c.Run("gregor backup now")
	original = takeSurvey(c)
	c.Nodes[0].Kill()
	return u, original, bucket
}

// followRemedies runs the commands under the differences in an output, and restarts the node with the settings there.
func followRemedies(c *cluster, output string) {
	var flags []string
	for line := range strings.Lines(output) {
		if setting, ok := strings.CutPrefix(strings.TrimSpace(line), "restart each node with --set "); ok {
			flags = append(flags, settings(setting)...)
		} else if strings.HasPrefix(line, "    gregor ") {
			c.Run("%s", line)
		}
	}
	c.Nodes[0].Stop()
	c.Nodes[0].Start(flags...)
}

func TestUntidyTopicRestore(t *testing.T) {
	u, original, bucket := backUpUntidy(t, 3)
	c := startCluster(t, 1, untidyFlags...)
	if out, err := c.Try("gregor restore --from " + bucket + " --topic " + u.topics[0]); err == nil || !strings.Contains(out, "misread") {
		t.Fatal("the restore has not stopped at the missing schema")
	}
	var out string
	for _, topic := range u.topics {
		out += c.Run("gregor restore --from %s --topic %s --ignore-differences", bucket, topic)
	}
	kinds := expectPrinted(c, original, takeSurvey(c), out)
	expectKinds(c, kinds, "ACL", "group config", "node setting", "quota", "schema 1", "topic config")

	followRemedies(c, out)
	c.AwaitHealthy()
	rest := slices.DeleteFunc(original.differences(takeSurvey(c)), func(i item) bool { return i.words == "schemas" })
	if len(rest) > 0 {
		t.Errorf("the printed remedies have not mended %v", rest)
	}
}

func TestUntidyClusterRestore(t *testing.T) {
	_, original, bucket := backUpUntidy(t, 4)
	c := startCluster(t, 1, append([]string{"--bucket", bucket}, untidyFlags...)...)
	c.Nodes[0].Kill()
	restored := c.Run("rm -r %s && gregor restore --from %s --data-dir %[1]s", c.Nodes[0].Dir, bucket)
	c.Nodes[0].Start() // without the settings that the command has printed
	resumed := c.Run("gregor backup resume --ignore-differences")
	copied := awaitSurvey(c)
	for _, i := range original.differences(copied) {
		// These follow from a default of the nodes, which the commands name once.
		followsDefault := i.kind == "topic config" || i.kind == "group config"
		printed := strings.Contains(resumed, ": "+original[i]+" in the backup, "+copied[i]+" here")
		if !printed || !followsDefault && i.kind != "node setting" {
			t.Errorf("the %s %s was %q and is %q, but the commands have not said so", i.kind, i.words, original[i], copied[i])
		}
	}

	_, start, _ := strings.Cut(restored, "gregor start ")
	start, _, _ = strings.Cut(start[strings.Index(start, "--set"):], "\n")
	c.Nodes[0].Stop()
	c.Nodes[0].Start(strings.Fields(start)...)
	if rest := original.differences(awaitSurvey(c)); len(rest) > 0 {
		t.Errorf("with the printed settings, %v still differ", rest)
	}
}

func awaitSurvey(c *cluster) survey {
	c.AwaitHealthy()
	return takeSurvey(c)
}
