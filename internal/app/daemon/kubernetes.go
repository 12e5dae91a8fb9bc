package daemon

import (
	"context"
	"log/slog"

	"github.com/gregorhq/gregor/internal/app/kubernetes"
	"github.com/gregorhq/gregor/internal/app/web"
)

// locate waits for the pod's zone and addresses, and answers the probes meanwhile. It puts them into the options, and
// watches the addresses until ctx is done.
func locate(ctx context.Context, o *Options, logger *slog.Logger) (*kubernetes.Pod, error) {
	pod, err := kubernetes.Open(o.Kubernetes)
	if err != nil {
		return nil, err
	}
	if o.Web.Address != "" && o.Web.Address != "off" {
		stop, err := web.AnswerProbes(o.Web.Address, o.Authority != "" || o.Secure)
		if err != nil {
			return nil, err
		}
		defer stop()
	}
	place, err := pod.Await(ctx, logger)
	if err != nil {
		return nil, err
	}
	if o.Kubernetes.Node != "" && place.Zone == "" {
		logger.Warn("the pod's machine has no label topology.kubernetes.io/zone to use as the rack", "machine", o.Kubernetes.Node)
	}
	o.Options = pod.Apply(place, o.Options)
	go pod.Watch(ctx, place, logger)
	return pod, nil
}
