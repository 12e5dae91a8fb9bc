package inventory

import (
	"maps"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestProtectionThatStaysBehindIsNamed(t *testing.T) {
	there := map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": Hidden,
		"create.topic.policy.class.name": "org.example.Names", "ssl.principal.mapping.rules": "DEFAULT"}
	here := config.Static{"authorizer.class.name": "StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"}
	got := map[string]wire.Effect{}
	for _, d := range CompareProtection(there, config.Layers{Static: here.Layer()}) {
		got[d.Name] = d.Effect
	}
	want := map[string]wire.Effect{"super.users": wire.Differs, "create.topic.policy.class.name": wire.Weakens,
		"allow.everyone.if.no.acl.found": wire.Weakens}
	if !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}
