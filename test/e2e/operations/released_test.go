//go:build integration

package operations

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestSettingsOfTheFirstReleaseWork(t *testing.T) {
	t.Parallel()
	for _, unit := range []string{"ms", "minutes", "hours"} {
		t.Run("log.retention."+unit, func(t *testing.T) {
			t.Parallel()
			var flags []string
			for _, setting := range []string{"log.retention." + unit + "=0", "log.retention.check.interval.ms=100", "config.providers=file",
				"connections.max.reauth.ms=-1", "sasl.oauthbearer.jwks.endpoint.refresh.ms=0", "process.roles=broker",
				"metrics.deprecated.enable=false", "metrics.deprecated.partitions.max=5"} {
				flags = append(flags, "--set", setting)
			}
			c := startCluster(t, 1, flags...)
			c.Run("gregor topic create kept -p 1 -c retention.ms=-1 -c remote.storage.enable=true")
			c.Run("gregor topic create dropped -p 1")
			c.Produce("kept", 5, 10)
			c.Produce("dropped", 5, 10)
			client := c.Client()
			defer client.Close()
			c.Eventually("a retention of 0 has deleted the records", func() bool {
				starts, err := kadm.NewClient(client).ListStartOffsets(c.Context(), "dropped")
				return err == nil && starts["dropped"][0].Offset == 5
			})
			c.ExpectAll("kept")
		})
	}
	const key = "security.inter.broker.protocol"
	if out := newCluster(t).Add().Refuses("--set", key+"=SASL_PLAINTEXT"); !strings.Contains(out, key) {
		t.Errorf("the error does not name the setting: %s", out)
	}
}
