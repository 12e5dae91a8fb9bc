package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

func TestStatusShowsIgnoredSettings(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start(gregortest.With("remote.log.storage.system.enable", "true"), gregortest.With("num.io.threads", "3"),
		gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		gregortest.With("super.users", "User:ANONYMOUS"))
	sh.must("", "topic", "create", "cold", "-c", "remote.storage.enable=true")
	sh.must("", "topic", "create", "plain", "-c", "remote.storage.enable=false")
	sh.must("", "config", "set", "--broker-defaults", "config.providers=file")
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	acl := kadm.NewACLs().Topics("cold").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead).
		Deny("User:a").DenyHosts("host1")
	if results, err := kadm.NewClient(client).CreateACLs(t.Context(), acl); err != nil || results[0].Err != nil {
		t.Fatal(results, err)
	}
	remedies := []string{"config unset --topic cold remote.storage.enable", "config unset --broker-defaults config.providers"}
	status := sh.must("", "status")
	for _, want := range append([]string{"ignores remote.log.storage.system.enable", "remote.storage.enable has no effect",
		"for topic cold, but", "1 ACL never matches", "host1"}, remedies...) {
		if !strings.Contains(strings.Join(strings.Fields(status), " "), want) {
			t.Errorf("the status lacks %q:\n%s", want, status)
		}
	}
	for _, remedy := range remedies {
		sh.must("", strings.Fields(remedy)...)
	}
	if status := sh.must("", "status"); strings.Contains(status, "has no effect") || strings.Contains(status, "num.io.threads") {
		t.Errorf("the status reports settings that are removed or harmless:\n%s", status)
	}
}
