//go:build integration

package jdbc_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/test/harness"
)

// urlTest runs sources of the table t, which differ in their URLs.
type urlTest struct {
	*testing.T
	broker, worker string
	login          map[string]string
}

func startURLTest(t *testing.T, files string, login map[string]string) urlTest {
	u := urlTest{T: t, broker: gregortest.Start(t).Addr(), login: login}
	u.worker, _ = workertest.StartWith(t, u.broker, func(o *worker.Options) { o.Plugins, o.Files = jdbc.Plugins("1"), files })
	return u
}

func (u urlTest) put(name, url string) error {
	config := map[string]string{"connector.class": "JdbcSourceConnector", "table.whitelist": "t", "topic.prefix": name + ".",
		"mode": "incrementing", "incrementing.column.name": "id", "poll.interval.ms": "100"}
	maps.Copy(config, u.login)
	config["connection.url"] = url
	return connecttest.Call("PUT", u.worker+"/connectors/"+name+"/config", config)
}

func (u urlTest) create(name, url string) {
	u.Helper()
	if err := u.put(name, url); err != nil {
		u.Fatal(err)
	}
}

func (u urlTest) awaitStatus(name, text string) {
	u.Helper()
	harness.Retry(u, func() error {
		var status any
		if err := workertest.Call("GET", u.worker+"/connectors/"+name+"/status", nil, &status); !strings.Contains(fmt.Sprint(status), text) {
			return fmt.Errorf("the status lacks %q: %v %v", text, status, err)
		}
		return nil
	})
}

func TestURLIsRefusedWithItsReason(t *testing.T) {
	t.Parallel()
	u := startURLTest(t, t.TempDir(), nil)
	for url, reason := range map[string]string{
		"postgresql://127.0.0.1:1/d?options=-c%20search_path=stage":                  "currentSchema",
		"postgresql://127.0.0.1:1/d?options=-c%20jit=off%20--search-path%3Dstage":    "currentSchema",
		"postgresql://127.0.0.1:1/d?options=-crole=other":                            "options.role",
		"postgresql://127.0.0.1:1/d?socketTimeout=soon":                              "seconds",
		"mysql://127.0.0.1:1/d?sessionVariables=wait_timeout=5;foreign_key_checks=0": "foreign_key_checks",
		"mysql://127.0.0.1:1,127.0.0.1:2/d":                                          "one host",
		"mariadb:sequential://127.0.0.1:1/d":                                         "one host",
		"mariadb://127.0.0.1:1/d?serverSslCert=" + t.TempDir() + "/ca.pem":           "may only use files in",
	} {
		if err := u.put("s", "jdbc:"+url); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: got %v, want %q", url, err, reason)
		}
	}
	u.create("s", "jdbc:postgresql://127.0.0.1:1/d?options=-c%20statement_timeout=0&tcpKeepAlive=true&targetServerType=any")
}

func TestURLNamesMySQLsAuthority(t *testing.T) {
	t.Parallel()
	m := connecttest.StartMariaDB(t).Manage(connecttest.Limits{})
	m.Run("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	u := startURLTest(t, "/", m.JDBC("test"))
	server := fmt.Sprintf("jdbc:mysql://localhost:%d/test?", m.Direct.Port) // the certificate has only the address
	for i, parameter := range []string{"sslrootcert=", "serverSslCert=", "trustCertificateKeyStoreUrl=file:"} {
		u.create(fmt.Sprint("s", i), server+"sslMode=VERIFY_CA&"+parameter+m.Authority)
		connecttest.AwaitRecords(t, u.broker, fmt.Sprint("s", i, ".t"), 1)
	}
	u.create("name", server+"sslMode=VERIFY_IDENTITY&sslrootcert="+m.Authority)
	u.awaitStatus("name", "localhost")
	u.create("public", "jdbc:mysql://"+m.Direct.Address+"/test?sslMode=VERIFY_CA")
	u.awaitStatus("public", "unknown authority")
}

func TestURLWithSeveralHostsFollowsThePrimary(t *testing.T) {
	t.Parallel()
	primary := connecttest.StartPostgres(t)
	primary.Run("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	standby := primary.StartStandby("standby")
	u := startURLTest(t, "", map[string]string{"connection.user": "postgres"})
	u.create("s", fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d,127.0.0.1:%d/postgres?targetServerType=primary", standby.Port, primary.Port))
	u.create("one", fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres?targetServerType=primary", standby.Port))
	connecttest.AwaitRecords(t, u.broker, "s.t", 1)
	primary.Kill()
	u.awaitStatus("s", "standby")
	standby.Run("SELECT pg_promote();\nINSERT INTO t VALUES (2), (3), (4)")
	connecttest.AwaitRecords(t, u.broker, "s.t", 4)
	connecttest.AwaitRecords(t, u.broker, "one.t", 4)
}

func TestURLWithATimeoutInTheWrongUnitWorks(t *testing.T) {
	t.Parallel()
	m := connecttest.StartMariaDB(t).Manage(connecttest.Limits{})
	m.Run("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	m.Direct.SetRoundTrip(80 * time.Millisecond)
	u := startURLTest(t, "/", m.JDBC("test"))
	u.create("s", u.login["connection.url"]+"&socketTimeout=30")
	connecttest.AwaitRecords(t, u.broker, "s.t", 1)
}
