package opplan

import "ichor.maesh.dev/schema"

// subject identifies a kind of operation. Only node operations have an action.
type subject struct {
	kind   schema.OperationKind
	action string
}

func subjectOf(t schema.OperationType) subject { return subject{t.Kind, t.Action} }

// describers has the function that writes the plan of each procedure.
var describers = map[subject]func(*description){
	{kind: schema.OperationAdopt}:                       describeAdopt,
	{kind: schema.OperationAdoptCluster}:                describeAdoptCluster,
	{kind: schema.OperationBootstrap}:                   describeBootstrap,
	{kind: schema.OperationCARotation}:                  describeRotation,
	{kind: schema.OperationEtcdBackup}:                  describeBackup,
	{kind: schema.OperationEtcdRestore}:                 describeRestore,
	{kind: schema.OperationShutdown}:                    describeClusterShutdown,
	{schema.OperationNode, schema.ActionEtcdDefrag}:     onNode(describeDefragment),
	{schema.OperationNode, schema.ActionEtcdDisarm}:     onNode(describeDisarm),
	{schema.OperationNode, schema.ActionEtcdRejoin}:     onNode(describeRejoin),
	{schema.OperationNode, schema.ActionEtcdForfeit}:    onNode(describeForfeit),
	{schema.OperationNode, schema.ActionReboot}:         onNode(describeReboot),
	{schema.OperationNode, schema.ActionReclaim}:        describeReclaim,
	{schema.OperationNode, schema.ActionRemove}:         onNode(describeRemove),
	{schema.OperationNode, schema.ActionRestartService}: onNode(describeRestartService),
	{schema.OperationNode, schema.ActionRetry}:          describeRetry,
	{schema.OperationNode, schema.ActionUpgrade}:        onNode(describeUpgrade),
	{schema.OperationNode, schema.ActionShutdown}:       onNode(describeShutdown),
}
