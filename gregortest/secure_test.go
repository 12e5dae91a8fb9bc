package gregortest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/gregortest"
)

func TestSecureCluster(t *testing.T) {
	t.Parallel()
	cluster := gregortest.StartCluster(t, 2, gregortest.Secure())
	for i, broker := range cluster.Brokers {
		if i == 0 {
			broker.Restart()
		}
		user, password := broker.Login()
		for _, c := range []struct {
			password string
			allowed  bool
		}{{password, true}, {"wrong", false}} {
			client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.DialTLSConfig(broker.TLS()),
				kgo.SASL(scram.Auth{User: user, Pass: c.password}.AsSha512Mechanism()))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			if err := client.Ping(t.Context()); (err == nil) != c.allowed {
				t.Errorf("broker %d, password %q: %v", i, c.password, err)
			}
		}
	}
}
