package reconcile

import (
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// operationKey identifies a procedure. Only node operations have an action.
type operationKey struct {
	kind   schema.OperationKind
	action string
}

// procedureFor returns the procedure of an operation. Resume and cancel have none, because they
// only change another operation.
func procedureFor(spec schema.OperationSpec) (procedure, bool) {
	key := operationKey{kind: spec.Kind}
	if spec.Node != nil {
		key.action = spec.Node.Action
	}
	proc, known := procedures()[key]
	return proc, known
}

// procedures registers every operation. It is a function because describing a restore runs a
// decision, which would make the initialization of a variable cyclic.
func procedures() map[operationKey]procedure {
	node := func(action string) operationKey { return operationKey{schema.OperationNode, action} }
	return map[operationKey]procedure{
		{kind: schema.OperationAdopt}:       {refuse: refuseAdopt, next: nextAdopt, describe: describeAdopt},
		{kind: schema.OperationBootstrap}:   {refuse: refuseSignedBootstrap, next: nextSignedBootstrap, describe: describeBootstrap, lock: true},
		{kind: schema.OperationEtcdBackup}:  {refuse: refuseBackup, next: nextBackup, describe: describeBackup},
		{kind: schema.OperationEtcdRestore}: {refuse: refuseRestore, next: nextRestore, describe: describeRestore, lock: true},
		node(schema.ActionEtcdDefrag):       {refuse: refuseDefragment, next: nextDefragment, describe: onNode(describeDefragment), lock: true},
		node(schema.ActionEtcdForfeit):      {refuse: refuseForfeit, next: nextForfeit, describe: onNode(describeForfeit), lock: true},
		node(schema.ActionReboot):           {refuse: refuseReboot, next: nextReboot, describe: onNode(describeReboot), lock: true},
		node(schema.ActionRemove):           {refuse: refuseRemove, next: nextRemove, describe: onNode(describeRemove), lock: true},
		node(schema.ActionRestartService):   {refuse: refuseRestartService, next: nextRestartService, describe: onNode(describeRestartService), lock: true},
		node(schema.ActionShutdown):         {refuse: refuseShutdown, next: nextShutdown, describe: onNode(describeShutdown), lock: true},
	}
}

// signedResolvers find the outcome of the calls that operations make.
var signedResolvers = map[ActionKind]func(situation, statefile.Intent) ended{
	ActRemoveMember:   resolveLeave,
	ActResetMachine:   resolveWipe,
	ActReboot:         func(s situation, intent statefile.Intent) ended { return resolveReboot(s.in, intent) },
	ActShutdown:       resolveShutdown,
	ActRestartService: resolveRestartService,
	ActDefragment:     resolveDefragment,
	ActForfeit:        resolveForfeit,
	ActDeleteNode:     resolveDeleteNode,
}

// isControl says whether an operation is about another one.
func isControl(kind schema.OperationKind) bool {
	return kind == schema.OperationResume || kind == schema.OperationCancel
}

// carriedOut says whether this version carries out what an operation asks for.
func carriedOut(spec schema.OperationSpec) bool {
	_, is := procedureFor(spec)
	return is || isControl(spec.Kind)
}

// asked is what an operation asks for, in its own words: "node reboot".
func asked(spec schema.OperationSpec) string {
	if spec.Node != nil {
		return string(spec.Kind) + " " + spec.Node.Action
	}
	return string(spec.Kind)
}
