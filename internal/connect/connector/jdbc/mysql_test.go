package jdbc

import (
	"crypto/tls"
	"net/url"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
)

// A misspelled mode must be rejected. Otherwise, the connection might skip verifying the server's certificate.
func TestUnknownMySQLTLSModeIsRejected(t *testing.T) {
	for mode, valid := range map[string]bool{"": true, "verify-ca": true, "Verify_Identity": true, "verify": false} {
		db, err := mysqlDialect{}.open(&address{host: "localhost", zone: time.UTC, trust: new(tls.Config), options: url.Values{"sslMode": {mode}}}, nil)
		if (err == nil) != valid {
			t.Errorf("sslMode=%s: %v", mode, err)
		}
		if err == nil {
			db.Close()
		}
	}
}

func TestFailoversAreTemporary(t *testing.T) {
	for number, state := range map[uint16]string{1290: "HY000", 1836: "HY000", 1927: "70100"} {
		if got := (mysqlDialect{}).classify(&mysql.MySQLError{Number: number, SQLState: [5]byte([]byte(state))}); got != temporary {
			t.Errorf("error %d has the class %d", number, got)
		}
	}
}
