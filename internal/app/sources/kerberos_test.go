package sources_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/sources"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/kerberos/kdctest"
)

func TestLinkAsksTheNodesKDCs(t *testing.T) {
	silent, good, files := kdctest.Start(t, "A", 1), kdctest.Start(t, "A", 1), t.TempDir()
	silent.IsSilent.Store(true)
	apptest.WriteFile(t, files+"/usual.conf", "[libdefaults]\ndns_lookup_kdc = false\n[domain_realm]\n127.0.0.1 = A\n")
	t.Setenv("KRB5_CONFIG", files+"/usual.conf")
	address := mock(listen(t), func(_ kmsg.Request, response kmsg.Response) time.Duration {
		if r, ok := response.(*kmsg.SASLAuthenticateResponse); ok {
			r.ErrorCode, r.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("the ticket has arrived")
		}
		return 0
	})
	try := func(user string, kdcs ...string) error {
		apptest.WriteFile(t, files+"/node.conf", kdctest.Realm("A", kdcs...))
		kdctest.WriteKeytab(t, files+"/keytab", user)
		node := config.Static{"connector.files.dir": files, config.RealmsFile: files + "/node.conf"}
		s := sources.Dialer(config.Layers{Static: node.Layer()})(spec(t, address, "security.protocol=SASL_PLAINTEXT\n"+
			`sasl.jaas.config=Krb5LoginModule required serviceName=kafka useKeyTab=true keyTab="`+files+`/keytab" principal="`+user+`";`))
		defer s.Close()
		return ping(s)
	}
	expect(t, try("alice@A", silent.Address, good.Address), "the ticket has arrived")
	expect(t, try("bob@A", silent.Address), "no KDC answers for the realm A: "+silent.Address)
}
