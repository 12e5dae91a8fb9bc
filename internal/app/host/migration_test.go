package host_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// TestSecondStartKeepsPreparedSecrets starts a second node on the same data directory, as an operator might by mistake.
// The secrets prepared for the first node's next start must be left alone.
func TestSecondStartKeepsPreparedSecrets(t *testing.T) {
	t.Parallel()
	c := host.Config{Dir: t.TempDir(), Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0"}}
	d, err := host.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	prepared := filepath.Join(c.Dir, setup.SecretsName+host.PreparedSuffix)
	if err := os.Mkdir(prepared, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := host.Start(t.Context(), c); err == nil || !strings.Contains(err.Error(), "another gregor process") {
		t.Errorf("the second start returned %v", err)
	}
	if !setup.Exists(prepared) {
		t.Error("the second start adopted the prepared secrets")
	}
}

func TestHTTPWhileClusterBecomesSecure(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	if err := apptest.Start(t, c).Close(); err != nil {
		t.Fatal(err)
	}
	apptest.WriteFile(t, filepath.Join(c.Secrets, "open"), "")
	d := apptest.StartHTTP(t, c)
	plain := "http" + strings.TrimPrefix(d.Web.URL(), "https")
	for url, want := range map[string]int{plain + "/metrics": 200, plain + "/debug/pprof/heap": 403, d.Web.URL() + "/metrics": 401} {
		if status, _ := apptest.Get(t, apptest.WebClient(t, d), url, "", ""); status != want {
			t.Errorf("%s: status %d", url, status)
		}
	}
	d.RequireLogins() // as if logins had become mandatory
	if status, page := apptest.Get(t, http.DefaultClient, plain+"/metrics", "", ""); status != 400 || !strings.Contains(page, "https://") {
		t.Errorf("metrics without a login: status %d, %s", status, page)
	}
}
