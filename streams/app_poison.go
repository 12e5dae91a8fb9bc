package streams

import (
	"errors"
	"fmt"
)

// withCommit adds the committed offset to the error of a record that has stopped the app. The records between that offset
// and the failed one have no lasting results yet, so an operator who moves the group past the record loses them.
func (s *session) withCommit(err error) error {
	failed, ok := errors.AsType[*RecordError](err)
	if !ok || failed.handler == "" || failed.noInput {
		return err
	}
	for _, t := range s.tasks {
		q := t.queues[partition{Topic: failed.Topic, Number: failed.Partition}]
		if q == nil || q.restartFrom() < 0 {
			continue
		}
		from := q.restartFrom()
		if from >= failed.Offset {
			return fmt.Errorf("%w; the committed offset is %d", err, from)
		}
		return fmt.Errorf("%w; the committed offset is %d, so moving the group past the record would also skip offsets %d to %d",
			err, from, from, failed.Offset-1)
	}
	return err
}
