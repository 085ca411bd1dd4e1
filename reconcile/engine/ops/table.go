package ops

import (
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// operationKey identifies a procedure. Only node operations have an action.
type operationKey struct {
	kind   schema.OperationKind
	action string
}

// ProcedureFor returns the procedure of an operation. Pause, resume and cancel have none, because
// they only change another operation.
func ProcedureFor(spec schema.OperationSpec) (Procedure, bool) {
	key := operationKey{kind: spec.Kind}
	if spec.Node != nil {
		key.action = spec.Node.Action
	}
	proc, known := procedures()[key]
	proc.lock = known && activity.Of(key.kind, key.action).NeedsLock()
	return proc, known
}

// procedureOf returns the procedure of a recorded operation, or the zero Procedure.
func procedureOf(op *clusterstate.OperationState) Procedure {
	return procedures()[operationKey{schema.OperationKind(op.Kind), op.Action}]
}

// procedures registers every operation. It is a function because a restore runs other
// operations, which would make the initialization of a variable cyclic.
func procedures() map[operationKey]Procedure {
	node := func(action string) operationKey { return operationKey{schema.OperationNode, action} }
	return map[operationKey]Procedure{
		{kind: schema.OperationAdopt}:        {Check: refuseAdopt, next: nextAdopt},
		{kind: schema.OperationAdoptCluster}: {Check: refuseAdoptCluster, next: nextAdoptCluster},
		{kind: schema.OperationBootstrap}:    {Check: refuseSignedBootstrap, next: nextSignedBootstrap, late: bootstrapDone},
		{kind: schema.OperationCARotation}:   {Check: checkRotation, next: nextRotation, pausable: betweenMachines, cancellable: cancelRotation},
		{kind: schema.OperationEtcdBackup}:   {decline: declineWhileOff, Check: refuseBackup, next: nextSignedBackup, late: lateBackup},
		{kind: schema.OperationEtcdRestore}:  {Check: RefuseRestore, next: NextRestore, cancellable: cancelRestore, exclusive: runRestore},
		{kind: schema.OperationShutdown}:     {decline: declineWhileOff, Check: checkClusterShutdown, next: nextClusterShutdown, pausable: always, cancellable: cancelClusterShutdown, exclusive: runClusterShutdown},
		node(schema.ActionEtcdDefrag):        {Check: refuseDefragment, next: nextDefragment},
		node(schema.ActionEtcdDisarm):        {Check: refuseDisarm, next: nextDisarm},
		node(schema.ActionEtcdRejoin):        {Check: refuseRejoin, next: nextRejoin, late: lateRejoin},
		node(schema.ActionEtcdForfeit):       {Check: refuseForfeit, next: nextForfeit},
		node(schema.ActionReboot):            {Check: refuseReboot, next: nextReboot, late: lateReboot},
		node(schema.ActionReclaim):           {Check: checkReclaim, next: nextReclaim, late: lateReclaim},
		node(schema.ActionRemove):            {Check: RefuseRemove, next: NextRemove},
		node(schema.ActionRestartService):    {Check: refuseRestartService, next: nextRestartService},
		node(schema.ActionRetry):             {decline: declineRetry, Check: checkRetry, next: nextRetry},
		node(schema.ActionUpgrade):           {Check: checkUpgrade, next: nextUpgrade, late: lateUpgrade, obsolete: obsoleteUpgrade, pausable: beforeInstall},
		node(schema.ActionShutdown):          {Check: refuseShutdown, next: nextShutdown},
	}
}

// SignedResolvers find the outcome of the calls that operations make.
var SignedResolvers = map[core.ActionKind]func(Situation, clusterstate.Intent) steps.Outcome{
	core.ActRemoveMember:   resolveLeave,
	core.ActResetMachine:   resolveWipe,
	core.ActWipeDisks:      resolveWipeDisks,
	core.ActReboot:         func(s Situation, intent clusterstate.Intent) steps.Outcome { return steps.ResolveReboot(s.In, intent) },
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
	_, is := ProcedureFor(spec)
	return is || IsControl(spec.Kind)
}

// KindName returns an operation's kind and action, such as "node reboot".
func KindName(spec schema.OperationSpec) string {
	if spec.Node != nil {
		return string(spec.Kind) + " " + spec.Node.Action
	}
	return string(spec.Kind)
}
