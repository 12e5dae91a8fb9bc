package iceberg

import (
	"cmp"
	"context"
	"strconv"
)

// The quantities in a snapshot's summary, each with the format's word for a decrease.
var quantities = map[string]string{"data-files": "deleted", "records": "deleted", "files-size": "removed",
	"delete-files": "removed", "position-deletes": "removed", "equality-deletes": "removed"}

func measure(files []File) map[string]int64 {
	sums := map[string]int64{}
	for _, f := range files {
		sums["files-size"] += f.Bytes
		switch f.Content {
		case Data:
			sums["data-files"]++
			sums["records"] += f.Rows
		case PositionDeletes:
			sums["delete-files"]++
			sums["position-deletes"] += f.Rows
		case EqualityDeletes:
			sums["delete-files"]++
			sums["equality-deletes"] += f.Rows
		}
	}
	return sums
}

// totals returns the quantities of main. It counts the files if the last writer has left one out.
func (t *Table) totals(ctx context.Context) (map[string]int64, error) {
	totals := map[string]int64{}
	if t.Current == nil {
		return totals, nil
	}
	for name := range quantities {
		var err error
		if totals[name], err = strconv.ParseInt(t.Current.Summary["total-"+name], 10, 64); err != nil {
			files, err := t.Files(ctx)
			return measure(files), err
		}
	}
	return totals, nil
}

func (t *Table) summarize(ctx context.Context, change Change, removed []File) (map[string]string, error) {
	totals, err := t.totals(ctx)
	if err != nil {
		return nil, err
	}
	summary := merged(change.Summary)
	summary["operation"] = cmp.Or(change.Operation, "append")
	more, less := measure(change.Added), measure(removed)
	for name, decrease := range quantities {
		summary["total-"+name] = strconv.FormatInt(totals[name]+more[name]-less[name], 10)
		if more[name] > 0 {
			summary["added-"+name] = strconv.FormatInt(more[name], 10)
		}
		if less[name] > 0 {
			summary[decrease+"-"+name] = strconv.FormatInt(less[name], 10)
		}
	}
	return summary, nil
}
