package order

// An instance can have less memory than its tasks would take. Queues then pause sooner. A sorter cannot: the frontier that
// releases its records may lie behind those that it has yet to fetch, so it would have to wait for ever, or give up the order.
// It is kept small from the other end, by shorter leads of its writers. What they have written with longer ones still goes in.

// Limit sets the bytes that may wait in each queue of an instance's tasks, and in all sorters together.
func Limit(tasks []*Task, queueBytes, sorterBytes int64) {
	var writers int64
	for _, t := range tasks {
		if t.lead.fillsSorter() {
			writers++
		}
	}
	// Up to this many leads of any number of instances can meet in one sorter; see lead.step.
	const leadsInOneSorter = leadsPerSorter / 2
	for _, t := range tasks {
		for _, q := range t.inputs {
			q.maxSize = queueBytes
		}
		if t.lead.fillsSorter() {
			t.lead.limit = min(sorterBytes/max(writers, leadsInOneSorter), t.plan.maxLead())
		}
	}
}

func (l *lead) fillsSorter() bool { return l != nil && l.writers > 0 }

// IsAheadOfLimit reports whether the task pauses for its readers only because of Limit.
func (t *Task) IsAheadOfLimit() bool { return t.IsAhead() && t.lead.size() <= t.plan.maxLead() }

// IsOverLimit reports whether the waiting records take more memory than Limit allows.
func (q *Queue) IsOverLimit() bool { return q.maxSize > 0 && q.size > q.maxSize }

// Sizes returns the memory of the records in the task's queues, and in its sorters.
func (t *Task) Sizes() (queued, sorted int64) {
	for _, q := range t.inputs {
		queued += q.size
		if q.sorter != nil {
			sorted += q.sorter.size
		}
	}
	return queued, sorted
}
