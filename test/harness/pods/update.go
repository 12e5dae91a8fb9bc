package pods

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// RollOut replaces all pods as the StatefulSet controller does after an upgrade. It begins with the last pod, and waits
// until each new pod is ready before it goes on. Patience limits each wait. Before a pod starts again, RollOut calls
// replacing, unless that is nil.
func (r *Release) RollOut(ctx context.Context, patience time.Duration, replacing func(*Pod)) error {
	for _, pod := range slices.Backward(r.Pods) {
		if r.chart.statefulSet().Spec.PodManagementPolicy != "Parallel" {
			// With the default policy, the controller replaces no pod while any is not ready.
			for _, other := range r.Pods {
				if err := harness.Await(ctx, patience, other.Ready); err != nil {
					return fmt.Errorf("the update waits before pod %s: %w", pod.Name, err)
				}
			}
		}
		if err := pod.Stop(); err != nil {
			return err
		}
		pod.Delete()
		if replacing != nil {
			replacing(pod)
		}
		if err := pod.Start(); err != nil {
			return err
		}
		if err := pod.Process.Await(ctx, patience, pod.Ready); err != nil {
			return fmt.Errorf("the update waits for pod %s: %w", pod.Name, err)
		}
	}
	return nil
}

// ReadinessDelay returns how long a kubelet waits before it first asks whether a pod is ready. RollOut does not wait for it.
func (r *Release) ReadinessDelay() time.Duration {
	return time.Duration(r.chart.statefulSet().Spec.Template.Spec.Containers[0].Readiness.InitialDelaySeconds) * time.Second
}
