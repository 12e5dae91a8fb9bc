package worker

import "context"

// Suspend keeps the worker from starting tasks, which it reports as paused. Connectors can still be seen and changed.
// It must be called before Run.
func (w *Worker) Suspend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.suspended = true
}

// Resume undoes Suspend. It first reads all changes so far, so that a connector that was stopped meanwhile does not start.
func (w *Worker) Resume(ctx context.Context) error {
	select {
	case <-w.ready:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := w.topics.Sync(ctx); err != nil {
		return err
	}
	w.mu.Lock()
	w.suspended = false
	w.mu.Unlock()
	w.wake()
	return nil
}
