package ops

import (
	"ichor.maesh.dev/reconcile/internal/engine/activity"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// operationKey identifies a procedure. Only node operations have an action.
type operationKey struct {
	kind   schema.OperationKind
	action string
}

func keyOf(t schema.OperationType) operationKey { return operationKey{t.Kind, t.Action} }

// procedureFor returns the procedure of an operation. Pause, resume and cancel have none, because
// they only change another operation.
func procedureFor(spec schema.OperationSpec) (Procedure, bool) {
	key := operationKey{kind: spec.Kind}
	if spec.Node != nil {
		key.action = spec.Node.Action
	}
	proc, known := procedures()[key]
	proc.lock = known && activity.Of(key.kind, key.action).NeedsLock()
	return proc, known
}

// procedureOf returns the procedure of a recorded operation, or the zero Procedure.
func procedureOf(op *statefile.OperationState) Procedure {
	return procedures()[operationKey{schema.OperationKind(op.Kind), op.Action}]
}

// procedures registers every operation. It is a function because describing a restore runs a
// decision, which would make the initialization of a variable cyclic.
func procedures() map[operationKey]Procedure {
	node := func(action string) operationKey { return operationKey{schema.OperationNode, action} }
	return map[operationKey]Procedure{
		{kind: schema.OperationAdopt}:        {check: refuseAdopt, next: nextAdopt, describe: describeAdopt},
		{kind: schema.OperationAdoptCluster}: {check: refuseAdoptCluster, next: nextAdoptCluster, describe: describeAdoptCluster},
		{kind: schema.OperationBootstrap}:    {check: refuseSignedBootstrap, next: nextSignedBootstrap, late: bootstrapDone, describe: describeBootstrap},
		{kind: schema.OperationCARotation}:   {check: checkRotation, next: nextRotation, describe: describeRotation, pausable: betweenMachines, cancellable: cancelRotation},
		{kind: schema.OperationEtcdBackup}:   {decline: declineWhileOff, check: refuseBackup, next: nextSignedBackup, late: lateBackup, describe: describeBackup},
		{kind: schema.OperationEtcdRestore}:  {check: RefuseRestore, next: NextRestore, describe: describeRestore, cancellable: cancelRestore, exclusive: runRestore},
		{kind: schema.OperationShutdown}:     {decline: declineWhileOff, check: checkClusterShutdown, next: nextClusterShutdown, describe: describeClusterShutdown, pausable: always, cancellable: cancelClusterShutdown, exclusive: runClusterShutdown},
		node(schema.ActionEtcdDefrag):        {check: refuseDefragment, next: nextDefragment, describe: onNode(describeDefragment)},
		node(schema.ActionEtcdDisarm):        {check: refuseDisarm, next: nextDisarm, describe: onNode(describeDisarm)},
		node(schema.ActionEtcdRejoin):        {check: refuseRejoin, next: nextRejoin, late: lateRejoin, describe: onNode(describeRejoin)},
		node(schema.ActionEtcdForfeit):       {check: refuseForfeit, next: nextForfeit, describe: onNode(describeForfeit)},
		node(schema.ActionReboot):            {check: refuseReboot, next: nextReboot, late: lateReboot, describe: onNode(describeReboot)},
		node(schema.ActionReclaim):           {check: checkReclaim, next: nextReclaim, late: lateReclaim, describe: describeReclaim},
		node(schema.ActionRemove):            {check: RefuseRemove, next: NextRemove, describe: onNode(describeRemove)},
		node(schema.ActionRestartService):    {check: refuseRestartService, next: nextRestartService, describe: onNode(describeRestartService)},
		node(schema.ActionRetry):             {decline: declineRetry, check: checkRetry, next: nextRetry, describe: describeRetry},
		node(schema.ActionUpgrade):           {check: checkUpgrade, next: nextUpgrade, late: lateUpgrade, obsolete: obsoleteUpgrade, describe: onNode(describeUpgrade), pausable: beforeInstall},
		node(schema.ActionShutdown):          {check: refuseShutdown, next: nextShutdown, describe: onNode(describeShutdown)},
	}
}

// SignedResolvers find the outcome of the calls that operations make.
var SignedResolvers = map[core.ActionKind]func(Situation, statefile.Intent) steps.Outcome{
	core.ActRemoveMember:   resolveLeave,
	core.ActResetMachine:   resolveWipe,
	core.ActWipeDisks:      resolveWipeDisks,
	core.ActReboot:         func(s Situation, intent statefile.Intent) steps.Outcome { return steps.ResolveReboot(s.In, intent) },
	core.ActShutdown:       resolveShutdown,
	core.ActRestartService: resolveRestartService,
	core.ActDefragment:     resolveDefragment,
	core.ActForfeit:        resolveForfeit,
	core.ActDisarm:         resolveDisarm,
	core.ActReset:          resolveRejoin,
	core.ActTryCAs:         resolveCAs,
	core.ActSetCAs:         resolveCAs,
	core.ActDeleteNode:     resolveDeleteNode,
}

// IsControl reports whether an operation acts on another operation.
func IsControl(kind schema.OperationKind) bool {
	return kind.Type("").Target == schema.TargetOperation
}

// Supported reports whether this version implements an operation.
func Supported(spec schema.OperationSpec) bool {
	_, is := procedureFor(spec)
	return is || IsControl(spec.Kind)
}

// KindName returns an operation's kind and action, such as "node reboot".
func KindName(spec schema.OperationSpec) string {
	if spec.Node != nil {
		return string(spec.Kind) + " " + spec.Node.Action
	}
	return string(spec.Kind)
}
