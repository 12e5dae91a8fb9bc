package smoke

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

func TestClusterOutlivesAKilledNode(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, binary, 3)
	c.Run("gregor topic create orders -p 3 -r 3 -c min.insync.replicas=2")
	c.Produce("orders", 100, 100)
	c.Nodes[0].Kill()
	c.Produce("orders", 100, 100)
	c.AwaitProblem("node 0")
	c.Nodes[0].Start()
	c.AwaitHealthy()
	c.ExpectAll("orders")
}

func TestTrashUndoesADeletion(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	c.Run("gregor produce orders --create tea milk")
	undo := c.Find(c.Run("gregor topic delete orders"), `gregor trash restore \w+`)
	c.Run("! gregor topic describe orders")
	c.Run("%s", undo)
	expect(c, "gregor consume orders -e", "tea", "milk")
}

func TestBackupRestoresATieredTopicElsewhere(t *testing.T) {
	t.Parallel()
	bucket := "file://" + t.TempDir()
	c := startNode(t, "--bucket", bucket)
	c.Run("gregor topic create orders -c remote.storage.enable=true")
	c.Run("gregor produce orders tea milk")
	c.Run("gregor backup start && gregor backup now && gregor backup verify")
	c.Nodes[0].Kill()

	restored := harness.NewCluster(t, binary)
	node := restored.Add("--bucket", bucket)
	restored.Run("gregor restore --from '%s' --data-dir '%s'", bucket, node.Dir)
	node.Start()
	expect(restored, "gregor consume orders -e", "tea", "milk")
}

func TestLinkMovesRecordsAndOffsets(t *testing.T) {
	t.Parallel()
	old, c := startNode(t), startNode(t)
	old.Run("gregor produce orders --create tea milk")
	expect(old, "gregor consume orders -g billing -n 1", "tea")
	c.Run("gregor link create old --from %s", old.Nodes[0].Address)
	await(c, "gregor consume orders -e", "tea", "milk")
	c.Run("gregor link promote old")
	c.Run("gregor produce orders sugar")
	expect(c, "gregor consume orders -g billing -n 2", "milk", "sugar")
}

func TestExportedSettingsApplyElsewhere(t *testing.T) {
	t.Parallel()
	first, second := startNode(t), startNode(t)
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	first.Run("gregor topic create orders -c retention.ms=86400123")
	first.Run("gregor export > '%s'", file)
	second.Run("gregor apply --yes -f '%s'", file)
	second.Find(second.Run("gregor topic describe orders"), "86400123")
}

func TestSecureNodeChecksLoginsAndPermissions(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, binary)
	node := c.Add("--secure").Start()
	c.Env = []string{"GREGOR_CLIENT=" + filepath.Join(node.Dir, "secrets", "admin.properties")}
	c.Run("gregor topic create orders payments")
	c.Run("gregor user create shop && gregor user allow shop --produce orders")

	const asShop = "GREGOR_CLIENT=shop/java.properties"
	c.Run("%s gregor produce orders tea", asShop)
	c.Find(c.Run("! %s gregor produce payments 5", asShop), "(?i)authoriz|not allowed|may not")
	expect(c, "gregor consume orders payments -e", "tea")
	if status, _ := node.Get("/metrics"); status != http.StatusUnauthorized {
		t.Errorf("without a login, the metrics have the status %d", status)
	}
}
