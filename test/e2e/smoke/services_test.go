package smoke

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}`

func TestSchemasEncodeAndGuardRecords(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	c.Run("echo '%s' > order.avsc && sed s/int/string/ order.avsc > other.avsc", orderSchema)
	c.Run(`gregor produce orders --create '{"id":7}' '{"id":8}' --value-schema order.avsc`)
	expect(c, "gregor consume orders -e --decode schema --where 'value.id > 7' 2>/dev/null", `{"id":8}`)
	c.Find(c.Run("! gregor schema register orders-value other.avsc"), "compatible")
}

func TestConnectorsCopyRecordsThroughADatabase(t *testing.T) {
	t.Parallel()
	files := t.TempDir()
	c := startNode(t, "--set", "connector.files.dir="+files)
	c.Run("echo '%s' > order.avsc", orderSchema)
	c.Run(`gregor produce orders --create '{"id":7}' '{"id":8}' --value-schema order.avsc`)

	common := fmt.Sprintf("'connection.url=jdbc:sqlite:%s/shop.db' value.converter=AvroConverter", files)
	c.Run("gregor connector create name=sink connector.class=JdbcSink topics=orders auto.create=true %s", common)
	c.Eventually("the sink has written the table", c.Succeeds("gregor connector offsets sink | grep kafka_offset=2"))
	c.Run("gregor connector create name=source connector.class=JdbcSource table.whitelist=orders topic.prefix=copied- "+
		"mode=incrementing incrementing.column.name=id %s", common)
	await(c, "gregor consume copied-orders -e --decode schema", `{"id":7}`, `{"id":8}`)
}

func TestHTTPPortServesRecordsTheConsoleAndMetrics(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	node := c.Nodes[0]
	c.Run("gregor topic create visits")
	response, err := http.Post("http://"+node.HTTP+"/rest/v1/topics/visits/records", "text/plain", strings.NewReader("page 7"))
	c.Check(err)
	c.Check(response.Body.Close())
	expect(c, "gregor consume visits -e", "page 7")

	for path, want := range map[string]string{
		"/rest/v1/topics/visits/records?until=end": "page 7",
		"/":                         "<script",
		"/v1/topics":                `"visits"`,
		"/v1/topics/visits/records": "page 7",
		"/metrics":                  `gregor_\w+\{.*topic="visits"`,
	} {
		// The console and the metrics answer from snapshots.
		harness.Retry(t, func() error {
			if status, body := node.Get(path); status != http.StatusOK || !regexp.MustCompile(want).MatchString(body) {
				return fmt.Errorf("GET %s: got %d and %.500q, want %s", path, status, body, want)
			}
			return nil
		})
	}
}
