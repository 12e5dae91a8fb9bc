package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/redrive"
)

// lettersPatience limits the time for counting dead letters, because the status must appear while brokers are down.
const lettersPatience = 3 * time.Second

// groupLetters is the number of a share group's dead letters that wait for a redrive.
type groupLetters struct {
	Group   string `json:"group"`
	Count   int64  `json:"count"`
	UpTo    bool   `json:"up_to,omitempty"`
	Unknown bool   `json:"unknown,omitempty"`
}

// countDeadLetters returns the share groups that have or may have dead letters.
func countDeadLetters(s *command.Session, v *monitor.View) []groupLetters {
	var queues []string
	for _, g := range v.Groups {
		if g.Type == admin.ShareType {
			queues = append(queues, g.Name)
		}
	}
	ctx, cancel := context.WithTimeout(s.Ctx, lettersPatience)
	defer cancel()
	all := admin.Each(queues, func(group string) groupLetters {
		letters := redrive.Count(ctx, s.Admin, group)
		return groupLetters{group, letters.N, letters.UpTo, letters.Unknown}
	})
	return slices.DeleteFunc(all, func(l groupLetters) bool { return l.Count == 0 && !l.Unknown })
}

func (s clusterStatus) writeDeadLetters(w *strings.Builder) {
	var total diagnose.Amount
	var groups, unknown []string
	for _, l := range s.DeadLetters {
		if l.Unknown {
			unknown = append(unknown, l.Group)
		} else {
			total, groups = total.Add(diagnose.Amount{N: l.Count, UpTo: l.UpTo}), append(groups, l.Group)
		}
	}
	if len(groups) > 0 {
		fmt.Fprintf(w, "failed jobs %s in %s; see \"gregor group redrive --help\"\n", amountText(total),
			command.Cell(diagnose.Names(groups)))
	}
	if len(unknown) > 0 {
		fmt.Fprintf(w, "failed jobs unknown in %s\n", command.Cell(diagnose.Names(unknown)))
	}
}
