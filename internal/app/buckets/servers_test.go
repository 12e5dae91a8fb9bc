//go:build integration

package buckets

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/buckets/buckettest"
)

func TestRealServers(t *testing.T) {
	for scheme, secret := range map[string]string{"s3": "AWS_SECRET_ACCESS_KEY", "azblob": "AZURE_STORAGE_KEY"} {
		t.Run(scheme, func(t *testing.T) {
			for _, pair := range buckettest.Environment {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv(name, value)
			}
			server := buckettest.Start(t, scheme)
			checkStore(t, server.URL, 1010)
			for _, f := range examine(t, server.URL) {
				if f.Result != "ok" {
					t.Error(f)
				}
			}
			missing, _ := Open(strings.Replace(server.URL, "kafka", "missing", 1))
			_, err := missing.Get("name", 0, 1)
			expectError(t, err, "missing does not exist")
			t.Setenv(secret, "d3Jvbmc=")
			expectError(t, try(server.URL), "(check A")
			if scheme == "azblob" {
				t.Setenv(secret, "")
				t.Setenv("AZURE_STORAGE_SAS_TOKEN", buckettest.AzureToken())
				expectError(t, try(server.URL), "<nil>")
			}
			server.Down.Store(true)
			if err := try(server.URL); err == nil || strings.Contains(err.Error(), "sig=") {
				t.Errorf("while the store is down: %v", err)
			}
		})
	}
}
