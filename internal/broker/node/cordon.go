package node

import (
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// describeLogDirs returns what the controller needs to know to apply cordoned.log.dirs to this node.
func (o *Options) describeLogDirs() controller.LogDirs {
	entries := config.Layers{Static: o.Config.Layer()}.List("log.dirs")
	return controller.LogDirs{Names: config.NewLogDirs(append([]string{o.Dir}, o.MoreDirs...), entries),
		Cordoned: o.Config[config.CordonedLogDirs]}
}

// applyCordon tells the log directories which of them must get no new logs (KIP-1066).
func (n *Node) applyCordon(image *metadata.Image) {
	var paths []string
	if entries := n.layers.of(image, "").List(config.CordonedLogDirs); len(entries) > 0 {
		for i, cordoned := range n.logDirs.Names.Cordoned(entries) {
			if cordoned {
				paths = append(paths, n.o.logDirs()[i])
			}
		}
	}
	n.directories.Cordon(paths)
}
