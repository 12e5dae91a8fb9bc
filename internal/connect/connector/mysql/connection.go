package mysql

import (
	"context"
	"crypto/tls"
	"database/sql"
	"hash/crc32"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	"github.com/go-mysql-org/go-mysql/replication"
	driver "github.com/go-sql-driver/mysql"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func (s *source) address() string {
	return net.JoinHostPort(s.config["database.hostname"], s.config["database.port"])
}

// tls returns the TLS configuration, or nil if TLS is disabled.
func (s *source) tls() (*tls.Config, error) {
	mode, keys := s.config["database.ssl.mode"], s.config["database.ssl.keystore"]
	if mode == "disabled" || mode == "disable" {
		return nil, nil
	}
	settings := kit.TLS{CA: s.config["database.ssl.truststore"], Cert: keys, Key: keys, SkipVerify: mode == "preferred" || mode == "required" || mode == "trust", SkipHostname: mode == "verify_ca" || mode == "verify-ca"}
	settings.CAPassword, settings.StorePassword = s.config["database.ssl.truststore.password"], s.config["database.ssl.keystore.password"]
	config, err := settings.Config()
	if err != nil {
		return nil, err
	}
	config.ServerName = s.config["database.hostname"]
	return config, nil
}

// openCatalog connects to the database, and checks its configuration.
func (s *source) openCatalog(ctx context.Context) (*catalog, error) {
	c := driver.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr = s.config["database.user"], s.config["database.password"], "tcp", s.address()
	c.Timeout, c.Logger = 10*time.Second, &driver.NopLogger{}
	// During a snapshot, the server must wait for as long as the connector takes to write rows to Kafka.
	c.Params = map[string]string{
		"net_write_timeout": "86400", "wait_timeout": "86400",
		// The results of queries must not depend on the server's defaults.
		"time_zone": "'+00:00'", "sql_mode": "''", "sql_select_limit": "18446744073709551615", "autocommit": "1",
		"character_set_client": "utf8mb4", "character_set_connection": "utf8mb4", "character_set_results": "utf8mb4",
	}
	var err error
	if c.TLS, err = s.tls(); err != nil {
		return nil, err
	}
	c.AllowFallbackToPlaintext = s.config["database.ssl.mode"] == "preferred"
	connector := s.sessions.MySQL(c)
	found := &catalog{db: sql.OpenDB(connector), decimals: s.config["decimal.handling.mode"], bigints: debezium.Mode(s.config, "bigint.unsigned.handling.mode"), decoders: map[string]decoder{}}
	var version string
	if err = found.db.QueryRowContext(ctx, "SELECT VERSION(), @@lower_case_table_names = 1").Scan(&version, &found.lowerCase); err == nil {
		found.mariadb = strings.Contains(version, "MariaDB")
		err = found.check(ctx)
	}
	if err == nil {
		err = found.readCharsets(ctx)
	}
	if err == nil {
		// The binary log connection cannot fall back to plaintext on its own, so it uses TLS only if this connection
		// does.
		var cipher string
		cipher, err = status(ctx, found.db, "Ssl_cipher")
		found.encrypted = cipher != ""
	}
	if err != nil {
		found.db.Close()
		return nil, err
	}
	return found, nil
}

// patience limits the wait for the rest of a transaction, and for a query that the task's context cannot cancel.
const patience = time.Minute

// dialOnce returns a dialer for one connection. When the library closes, it would open another and kill its old session by number.
// After a failover, that number belongs to another client.
func (s *source) dialOnce() client.Dialer {
	var hasDialed atomic.Bool
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if hasDialed.Swap(true) {
			return nil, net.ErrClosed
		}
		return s.sessions.DialBinlog(ctx, network, address)
	}
}

// newSyncer returns a client for the binary log.
func (s *source) newSyncer(flavor string, afterLogin func(*client.Conn) error) (*replication.BinlogSyncer, error) {
	id := uint32(s.config.Int("database.server.id"))
	if id == 0 {
		id = crc32.ChecksumIEEE([]byte(s.config["topic.prefix"])) | 1<<31 // real server IDs are usually small
	}
	config := replication.BinlogSyncerConfig{
		ServerID: id, Flavor: flavor, Host: s.config["database.hostname"], Port: uint16(s.config.Int("database.port")),
		User: s.config["database.user"], Password: s.config["database.password"], Localhost: "gregor", Logger: slog.New(slog.DiscardHandler),
		HeartbeatPeriod: s.sessions.Heartbeat(), Dialer: s.dialOnce(), DisableRetrySync: true, DiscardGTIDSet: true, Option: afterLogin,
		RawModeEnabled: true, // the stream only decodes the events that it needs
		// Events can be very large, so buffer only one. That is enough to read the next event while the stream
		// processes the current event.
		EventCacheCount: 1,
	}
	if s.catalog.encrypted {
		var err error
		if config.TLSConfig, err = s.tls(); err != nil {
			return nil, err
		}
	}
	return replication.NewBinlogSyncer(config), nil
}
