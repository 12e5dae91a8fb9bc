package jdbc

import (
	"net/url"
	"testing"
	"time"
)

// A misspelled mode must be rejected. Otherwise, the connection might skip verifying the server's certificate.
func TestUnknownMySQLTLSModeIsRejected(t *testing.T) {
	for mode, valid := range map[string]bool{"": true, "verify-ca": true, "Verify_Identity": true, "verify": false} {
		db, err := mysqlDialect{}.open(&address{host: "localhost", zone: time.UTC, options: url.Values{"sslMode": {mode}}})
		if (err == nil) != valid {
			t.Errorf("sslMode=%s: %v", mode, err)
		}
		if err == nil {
			db.Close()
		}
	}
}
