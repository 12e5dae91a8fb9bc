package awskeys

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestBrokersShareARoleThatIsRenewed(t *testing.T) {
	var sessions atomic.Int64
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"AccessKeyId":"KEY","SecretAccessKey":"secret","Token":"token-%d","Expiration":%q}`,
			sessions.Add(1), time.Now().Add(time.Hour).Format(time.RFC3339))
	}))
	defer endpoint.Close()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") || name == RoleHosts {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", endpoint.URL)

	const cluster = ".kafka.eu-west-1.amazonaws.com"
	var l Logins
	want := func(host, part string) {
		t.Helper()
		if keys, err := l.For(t.Context(), host); !strings.Contains(fmt.Sprint(keys.SessionToken, err), part) {
			t.Errorf("%s: got %q and %v, want %q", host, keys.SessionToken, err, part)
		}
	}
	want("b-1"+cluster, "token-1")
	want("b-2"+cluster, "token-1")
	want("advertised.example", RoleHosts+" lists advertised.example")
	l.trusted.keys.role.SetExpiration(time.Time{}, 0)
	want("b-1"+cluster, "token-2")
	if got := l.Hide("denied: token-2"); got != "denied: [hidden]" {
		t.Errorf("got %q", got)
	}

	endpoint.Close()
	l.trusted.keys.role.SetExpiration(time.Time{}, 0)
	want("b-1"+cluster, "token-2")
	l.trusted.last.Expiration = time.Now()
	want("b-1"+cluster, "cannot assume the machine's role")
}
