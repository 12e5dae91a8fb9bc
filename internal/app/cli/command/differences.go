package command

import (
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// IgnoreDifferences is the flag with which a command goes on, although differences would skip, misread or delete records.
const IgnoreDifferences = "ignore-differences"

// WriteDifferences writes a paragraph with the differences that would skip, misread or delete records, and one with the
// others. there says where the original is, such as "in the backup".
func WriteDifferences(w *strings.Builder, there string, all []wire.Difference) {
	for _, obstacles := range []bool{true, false} {
		title := "Differences that affect records:\n"
		if !obstacles {
			title = "Other differences:\n"
		}
		if w.Len() > 0 {
			title = "\n" + title
		}
		for _, d := range all {
			if d.Obstacle() != obstacles {
				continue
			}
			fmt.Fprintf(w, "%s  %s\n", title, Cell(inventory.Text(d, there)))
			title = ""
			if d.Remedy != "" {
				fmt.Fprintf(w, "    %s\n", Cell(d.Remedy))
			}
		}
	}
}
