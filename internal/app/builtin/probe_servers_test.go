//go:build integration

package builtin_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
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
