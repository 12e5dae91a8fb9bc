//go:build integration

package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/test/bench/kafka"
	"github.com/gregorhq/gregor/test/harness"
)

func startKafkaSite(t *testing.T) site {
	jars, port, dir := os.Getenv("GREGOR_KAFKA_JARS"), harness.Port(), t.TempDir()
	if jars == "" {
		t.Fatal("Apache Kafka is not installed; use make integration")
	}
	s := plainSite(t, fmt.Sprint("127.0.0.1:", port))
	lines := append(kafka.SingleNode(dir, port, harness.Port()), "log.retention.hours=1",
		"authorizer.class.name="+apptest.StandardAuthorizer, "super.users=User:ANONYMOUS")
	properties, format, err := kafka.WriteProperties(jars, dir, lines)
	s.check(err)
	s.check(format.Run())
	harness.Launch(t, kafka.Server(jars, properties, "400m"))
	harness.Eventually(t, "Apache Kafka answers", func() bool { return run("", s.args("acl list")...).status == 0 })
	return s
}

func TestApplyToApacheKafka(t *testing.T) {
	t.Parallel()
	s := startKafkaSite(t)
	empty := s.do("export")
	checkLossMarks(s)
	s.apply("roles: [{name: r}]", "--yes", 1, "only Gregor has roles")
	s.generateKafka(rand.New(rand.NewPCG(3, 0)))
	harness.Eventually(t, "the broker has the last change", func() bool { return strings.Contains(s.do("user list"), ",") })
	export := s.want("export", 0, "group:a:b", "client-metrics:m", "permission: deny", "connections:")

	s.do("topic delete _own")
	s.apply(empty, "--prune --yes --force", 0)
	s.wantExport("", empty)
	s.apply(withSecrets(export), "--yes", 0)
	s.wantExport("", export)
	s.apply(export, "--prune --dry-run", 0, "no changes")

	const shared = "--only topics,configs,acls,quotas"
	gregor := startSite(t)
	gregor.apply(export, "--yes "+shared, 0)
	gregor.wantExport(shared, s.do("export "+shared))
}

func TestSQLOnApacheKafka(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", startKafkaSite(t).login.Bootstrap[0])
	sh.fillPayments()
	sh.answers(failedByMerchant, failedByMerchantTable)
	sh.fill("stock", "a:{\"n\":1}\nb:{\"n\":2}\na:{\"n\":3}\n", "-c", "cleanup.policy=compact")
	sh.selects("SELECT _key, n FROM stock ORDER BY _key", "a,3", "b,2")
}
