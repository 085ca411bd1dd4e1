package machined

import (
	"context"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The controller manager's defaults for leader election.
const (
	leaderRetryPeriod   = 2 * time.Second
	leaderLeaseDuration = 15 * time.Second
)

// candidate is one machine's part in the election.
type candidate struct {
	// leading is the identity with which it last held the Lease, or empty.
	leading string
	// eligible is when it may acquire the Lease again.
	eligible time.Time
}

// electControllerManager competes for the controller manager's Lease while its pod works.
func (m *Machine) electControllerManager(ctx context.Context) {
	var own candidate
	for m.pace.wait(ctx, max(m.pace.Of(leaderRetryPeriod), leaseFloor)) == nil {
		pod := m.pods.pod(k8s.ControllerManagerID)
		if !pod.working(m.pace.Clock.Now()) {
			continue
		}
		holder := m.hostname() + "_" + pod.uid
		if err := m.kubelet.ask(ctx, func(c *kubeClient) error { return m.renewLeaderLease(ctx, c, holder, &own) }); err != nil {
			m.log.Debug("renewing the controller manager's lease", "err", err)
		}
	}
}

// renewLeaderLease acquires or renews the Lease, unless another holder has renewed it recently.
func (m *Machine) renewLeaderLease(ctx context.Context, c *kubeClient, holder string, own *candidate) error {
	leases := c.talos.CoordinationV1().Leases(metav1.NamespaceSystem)
	lease, err := leases.Get(ctx, k8s.ControllerManagerID, metav1.GetOptions{})
	now := metav1.NewMicroTime(m.pace.Clock.Now())
	acquired := coordinationv1.LeaseSpec{
		HolderIdentity: &holder, LeaseDurationSeconds: new(int32(leaderLeaseDuration / time.Second)),
		AcquireTime: &now, RenewTime: &now,
	}
	duration := max(m.pace.Of(leaderLeaseDuration), 3*leaseFloor)
	switch {
	case apierrors.IsNotFound(err):
		lease = &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: k8s.ControllerManagerID}, Spec: acquired}
		_, err = leases.Create(ctx, lease, metav1.CreateOptions{})
		return err
	case err != nil:
		return err
	case lease.Spec.HolderIdentity != nil && *lease.Spec.HolderIdentity == holder:
		lease.Spec.RenewTime = &now
		own.leading = holder
	case own.leading == holder:
		// A leader that cannot renew exits, and its next process first watches the Lease for a whole duration.
		*own = candidate{eligible: now.Add(2 * duration)}
		return nil
	case now.Time.Before(own.eligible):
		return nil
	case lease.Spec.RenewTime != nil && now.Sub(lease.Spec.RenewTime.Time) < duration:
		return nil
	default:
		lease.Spec = acquired
	}
	_, err = leases.Update(ctx, lease, metav1.UpdateOptions{})
	return err
}
