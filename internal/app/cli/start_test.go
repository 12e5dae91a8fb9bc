package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func TestTimeoutMustBePositive(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"0s", "-1s"} {
		if r := run("", "topic", "list", "--timeout", value); r.status != command.StatusUsage ||
			!strings.Contains(r.stderr, "greater than 0") {
			t.Errorf("%s: %d, %s", value, r.status, r.stderr)
		}
	}
}

func TestImportedCertificatesGetAbsolutePaths(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile("client.properties", []byte("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=ca.pem\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	// ca.pem does not exist, so the error shows where the command looked for it.
	r := run("", "context", "create", "java", "-b", "a:1", "--command-config", "client.properties")
	if here, err := os.Getwd(); err != nil || !strings.Contains(r.stderr, filepath.Join(here, "ca.pem")) {
		t.Errorf("%v, %s", err, r.stderr)
	}
}
