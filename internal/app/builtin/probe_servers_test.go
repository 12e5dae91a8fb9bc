//go:build integration

package builtin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// wantLogin checks a configuration with the password "secret", and with another.
func (p prober) wantLogin(t *testing.T, line string, port int, refusal string) {
	t.Helper()
	line = onPort(line, port)
	p.want(t, strings.ReplaceAll(line, "PASSWORD", "secret"), "checked: ", "accepts the login")
	p.want(t, strings.ReplaceAll(line, "PASSWORD", "wrong"), "failed: ", refusal)
}

func TestProbeLogsIn(t *testing.T) {
	p := startProber(t)
	t.Run("mariadb", func(t *testing.T) {
		db := connecttest.StartMariaDB(t)
		db.Run("CREATE USER u@'127.0.0.1' IDENTIFIED BY 'secret';\nGRANT ALL ON *.* TO u@'127.0.0.1'")
		p.wantLogin(t, "MariaDbConnector database.password=PASSWORD"+captureOptions, db.Port, "Access denied")
		p.wantLogin(t, "JdbcSinkConnector topics=t connection.url=jdbc:mysql://127.0.0.1:PORT/test "+
			"connection.user=u connection.password=PASSWORD", db.Port, "Access denied")
	})
	t.Run("redis", func(t *testing.T) {
		db := connecttest.StartRedis(t)
		db.Query("CONFIG", "SET", "requirepass", "secret")
		const sink = "RedisSinkConnector topics=t redis.uri=redis://127.0.0.1:PORT"
		p.wantLogin(t, sink+" redis.password=PASSWORD", db.Port, "WRONGPASS")
		p.want(t, onPort(sink, db.Port), "failed: ", "NOAUTH")
	})
	t.Run("mqtt", func(t *testing.T) {
		server := connecttest.StartSecureMosquitto(t)
		trusting := startProberIn(t, strings.TrimSuffix(server.Authority, "/certificate"))
		login := " mqtt.server.uri=ssl://127.0.0.1:PORT mqtt.username=gregor mqtt.password=PASSWORD" +
			" mqtt.ssl.trust.store.path=" + server.Authority
		trusting.wantLogin(t, "MqttSinkConnector topics=t"+login, server.Port, "connect to")
		trusting.wantLogin(t, "MqttSourceConnector kafka.topic=t mqtt.topics=t"+login, server.Port, "connect to")
	})
	t.Run("mongodb", func(t *testing.T) {
		db := connecttest.StartMongoDB(t)
		p.want(t, "MongoSourceConnector connection.uri="+db.URI(), "checked: ", "no login to check")
		p.want(t, onPort("MongoSourceConnector connection.uri=mongodb://u:wrong@127.0.0.1:PORT", db.Port),
			"failed: ", "rejected the credentials")
	})
}

func TestOnlyItsOwnSlotIsDroppedWithASource(t *testing.T) {
	p, db := startProber(t), connecttest.StartPostgres(t)
	db.Run("CREATE TABLE t (id int PRIMARY KEY);\nCREATE ROLE u SUPERUSER LOGIN;\nCREATE DATABASE other")
	source := onPort("PostgresConnector database.dbname=postgres"+captureOptions, db.Port)
	slots := func(column string) string {
		return fmt.Sprint(db.Query("SELECT " + column + " FROM pg_replication_slots"))
	}
	create := func(name, options string) {
		config := configOf(source + options)
		config["name"] = name
		connecttest.Create(t, p.url, name, config)
	}
	drop := func(name string) string {
		return fmt.Sprint(connecttest.Call("DELETE", p.url+"/connectors/"+name+"/with-slot", nil))
	}
	want := func(got, part string) {
		t.Helper()
		if !strings.Contains(got, part) {
			t.Fatalf("got %q, want %q", got, part)
		}
	}

	p.want(t, source, "checked: ", "wal_level=logical")
	want(slots("slot_name")+fmt.Sprint(db.Query("SELECT pubname FROM pg_publication")), "[] <nil>[] <nil>")
	create("first", "")
	connecttest.Eventually(t, func() bool { return slots("active") == "[t] <nil>" }, "the source did not start")

	create("twin", " topic.prefix=twin")
	want(drop("twin"), "the connector first uses the replication slot debezium too")
	create("twin", " topic.prefix=twin database.dbname=other")
	want(drop("twin"), "<nil>")
	want(slots("slot_name"), "[debezium]")

	db.Kill()
	want(drop("first"), "so first was not deleted")
	db.Start()
	connecttest.Eventually(t, func() bool { return slots("active") == "[t] <nil>" }, "the source did not resume")

	want(drop("first"), "<nil>")
	want(slots("slot_name"), "[]")
	want(fmt.Sprint(workertest.Call("GET", p.url+"/connectors/first", nil, nil)), "404")
}
