//go:build integration

package connect

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// peak is what a command has cost the process that runs connectors.
type peak struct {
	megabytes float64 // resident
	took      time.Duration
}

// memory compares the memory that an incremental snapshot and a verification need for two sizes of a table.
func (b *bench) memory() {
	small, large := scaled(500_000), scaled(5_000_000)
	db := connecttest.StartPostgres(b)
	peaks := [2][2]peak{b.peaksFor(db, small), b.peaksFor(db, large)}
	for i, what := range []string{"an incremental snapshot", "a verification with a sink"} {
		low, high := peaks[0][i], peaks[1][i]
		b.AtMost("peak memory of "+what+", with ten times the rows", 1.2, high.megabytes/low.megabytes, "×",
			fmt.Sprintf("%d rows: %.0f MB in %s; %d rows: %.0f MB in %s", small, low.megabytes, low.took, large, high.megabytes, high.took))
	}
}

// peaksFor returns the peaks of a snapshot and of a verification, each in a new process.
func (b *bench) peaksFor(db *connecttest.Postgres, count int) [2]peak {
	name := fmt.Sprint("rows", count)
	db.Run(fmt.Sprintf(`CREATE TABLE %s (%s);
		INSERT INTO %[1]s SELECT n, n %% 9973, n %% 1000, now(), 'paid', md5(n::text) FROM generate_series(1, %[3]d) n;
		CREATE PUBLICATION %[1]s FOR TABLE %[1]s`, name, columns, count))
	node := connecttest.StartNode(b, *gregor, "--set", "group.initial.rebalance.delay.ms=0")
	defer node.Kill()
	avro := func(config map[string]string) map[string]string {
		config["key.converter"], config["value.converter"] = "AvroConverter", "AvroConverter"
		return config
	}
	measure := func(args ...string) peak {
		began := time.Now()
		out, err := exec.Command(*gregor, append([]string{"connector", "--connect", node.URL}, args...)...).CombinedOutput()
		if err != nil {
			b.Fatalf("%s: %v\n%s", args, err, out[max(len(out)-2000, 0):])
		}
		return peak{b.residentPeak(node.Children()[0]), time.Since(began).Round(time.Second)}
	}
	connecttest.Create(b, node.URL, "source", avro(map[string]string{
		"connector.class": "PostgresConnector", "topic.prefix": "shop", "snapshot.mode": "no_data", "table.include.list": "public." + name,
		"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(db.Port), "database.user": "postgres", "database.dbname": "postgres",
		"slot.name": name, "publication.name": name,
	}))
	snapshot := measure("snapshot", "source", "public."+name)

	topic := "shop.public." + name
	connecttest.Create(b, node.URL, "copy", avro(map[string]string{
		"connector.class": "JdbcSinkConnector", "topics": topic, "table.name.format": name + "_copy", "auto.create": "true",
		"connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres", db.Port), "connection.user": "postgres",
		"insert.mode": "upsert", "pk.mode": "record_key",
	}))
	for done := false; !done; time.Sleep(time.Second) {
		last, _ := db.Query(fmt.Sprintf("SELECT 1 FROM %s_copy WHERE id = %d", name, count)) // the sink creates the table
		done = len(last) == 1 && last[0] == "1"
	}
	node.Kill()
	node.Start()
	b.until("the node does not return", func() bool { return connecttest.Call("GET", node.URL+"/connectors/copy/status", nil) == nil })
	return [2]peak{snapshot, measure("verify", "source", "--sink", "copy")}
}

func (b *bench) residentPeak(pid int) (megabytes float64) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	b.check(err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(rest, &megabytes)
	b.check(err)
	return megabytes * 1024 / 1e6
}
