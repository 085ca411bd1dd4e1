package decidetest

import (
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
)

// storyOperations are the operation files of a transcript, who may sign, and the store's audit/once objects.
type storyOperations struct {
	S       *Story
	lines   []string
	revoked []string
	files   map[string]core.Submitted
	commit  int
	once    map[string]string // by digest, the nonce
	skew    time.Duration
	existing,
	judged map[string]bool
	begun,
	taken map[string]string
	// flagless: the agent was started without allowed signers; stale: why the repository can't be read.
	flagless bool
	stale    string
	// own is the Node that the agent runs on.
	own string
	// said is what was printed last.
	said map[string]bool
}

func (s *Story) ops() *storyOperations {
	if s.Drive.Operations == nil {
		s.Drive.Operations = &storyOperations{S: s, files: map[string]core.Submitted{}, once: map[string]string{}, existing: map[string]bool{},
			judged: map[string]bool{}, begun: map[string]string{}, taken: map[string]string{}}
	}
	return s.Drive.Operations
}

// forget is the end of a process: what it knew beside the state is gone.
func (o *storyOperations) forget() {
	if o != nil {
		o.judged, o.begun, o.taken = map[string]bool{}, map[string]string{}, map[string]string{}
	}
}

func (o *storyOperations) input(d *Drive) *core.Operations {
	if o == nil {
		return nil
	}
	in := &core.Operations{Commit: fmt.Sprintf("o%d", o.commit), Stale: o.stale, Nonce: fmt.Sprintf("nonce-%d-%d", o.commit, len(d.Log)), Skew: o.skew,
		RunExisting: o.existing, Begun: o.begun, Taken: o.taken, Judged: o.judged, Gone: map[string]bool{}}
	if o.flagless {
		in.Problem = "nobody said who may sign"
	} else {
		signers, err := operation.ParseAllowedSigners("allowed_signers", []byte(strings.Join(o.lines, "\n")))
		require.NoError(o.S.T, err)
		require.NoError(o.S.T, signers.Revoke("revoked", []byte(strings.Join(o.revoked, "\n"))))
		in.Signers = signers
	}
	for _, name := range slices.Sorted(maps.Keys(o.files)) {
		in.Files = append(in.Files, o.files[name])
	}
	for _, op := range d.State.Operations {
		if _, is := o.files[op.File]; !is {
			in.Gone[core.FileLocation(op.Source, op.File)] = true
		}
	}
	return in
}

// begin makes the audit/once objects that a plan asks for, and places the snapshots that it asks for.
func (o *storyOperations) begin(plan core.Plan) bool {
	if o == nil {
		return false
	}
	for _, digest := range plan.Judged {
		o.judged[digest] = true
	}
	for _, order := range plan.Backups {
		require.NoError(o.S.T, core.RecordBackupOrder(order, o.S.Drive.State))
	}
	for _, b := range plan.Begin {
		if had, is := o.once[b.Digest]; is && had != b.Nonce {
			o.taken[b.Digest] = "it was begun before: an operation runs once; write a new one"
			continue
		}
		o.once[b.Digest] = b.Nonce
		o.begun[b.Digest] = b.Nonce
	}
	return len(plan.Begin) > 0
}

func keyOf(name string) ssh.Signer {
	seed := sha256.Sum256([]byte(name))
	key, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		panic(err)
	}
	return key
}

// DoOperation is one command of a transcript about operations; false for one that isn't.
func (s *Story) DoOperation(command string, arguments []string, options map[string]string) bool {
	switch command {
	case "signer": // signer alice namespaces=ichor-operation@prod [valid-before=20261130]
		var limits []string
		for _, key := range slices.Sorted(maps.Keys(options)) {
			limits = append(limits, fmt.Sprintf("%s=%q", key, options[key]))
		}
		o := s.ops()
		o.lines = append(o.lines, strings.TrimSpace(fmt.Sprintf("%s %s %s", arguments[0], strings.Join(limits, ","),
			strings.TrimSpace(string(ssh.MarshalAuthorizedKey(keyOf(arguments[0]).PublicKey()))))))
	case "no-signers":
		s.ops().flagless = arguments[0] == "yes"
	case "dismiss": // its line is taken out
		s.ops().lines = slices.DeleteFunc(s.ops().lines, func(line string) bool { return strings.HasPrefix(line, arguments[0]+" ") })
	case "revoke":
		s.ops().revoked = append(s.ops().revoked, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(keyOf(arguments[0]).PublicKey()))))
	case "file":
		s.file(arguments, options)
	case "unfile": // the file is removed
		delete(s.ops().files, s.fileNamed(arguments[0]))
		s.ops().commit++
	case "sign": // sign reboot-1 by=alice: the signature comes later
		name := s.fileNamed(arguments[0])
		f := s.ops().files[name]
		f.Signature = s.signature(string(f.Data), options)
		s.ops().files[name] = f
	case "copy": // copy reboot-1 reboot-2: the same bytes under another name
		f := s.ops().files[s.fileNamed(arguments[0])]
		f.File = "operations/" + arguments[1] + ".yaml"
		s.ops().files[f.File] = f
	case "edit": // edit reboot-1 from=w-1 to=w-2: the file is changed, the signature is not
		name := s.fileNamed(arguments[0])
		f := s.ops().files[name]
		f.Data = []byte(strings.ReplaceAll(string(f.Data), options["from"], options["to"]))
		f.Digest = operation.Digest(f.Data)
		s.ops().files[name] = f
	case "forge": // forge reboot-1 phase=Running from=w-1 to=w-2: somebody who can seal writes into the state
		s.Forge(arguments[0], options)
	case "skew":
		s.ops().skew = length(s.T, arguments[0])
	case "repository": // repository stale|read
		s.ops().stale = ""
		if arguments[0] == "stale" {
			s.ops().stale = "the repository can't be read"
		}
	case "run-existing":
		s.ops().existing[arguments[0]] = true
	case "remember-state":
		s.kept = core.CloneState(s.Drive.State)
	case "put-back-state": // and accepted, since it is refused otherwise; by the process that ran meanwhile: put-back-state alive
		s.Drive.State = core.CloneState(s.kept)
		if len(arguments) == 0 {
			s.Drive.State.Writer.Epoch += 10
			s.Drive.Operations.forget()
		}
	case "accept": // a person accepts the state, and with it the time of this machine
		s.Drive.State = core.CloneState(s.Drive.State)
		s.Drive.State.Latest = core.Stamp(s.Drive.Model.Now)
	case "own-node": // the agent runs on it
		s.ops().own = arguments[0]
	case "clock": // the agent's clock is set
		s.Drive.Model.Now = s.Drive.Model.Now.Add(length(s.T, arguments[0]))
	case "backup": // backup hourly stored etcd-... | failed because: what the keeper of the backups says
		request := s.Drive.State.Backups[arguments[0]].Request
		request.Stored = arguments[1] == "stored"
		request.Started, request.Done, request.Outcome = s.Drive.Model.Now, s.Drive.Model.Now, diag.New(strings.Join(arguments[1:], " "))
	case "operations":
		s.showOperations()
	default:
		return false
	}
	return true
}

func (s *Story) fileNamed(name string) string { return "operations/" + name + ".yaml" }

// file puts a signed operation into the repository, or into the inbox.
func (s *Story) file(arguments []string, options map[string]string) {
	name, body := arguments[0], ""
	switch kind := arguments[1]; kind {
	case "resume", "cancel":
		named := arguments[2]
		digest := options["digest"]
		if digest == "" {
			digest = s.ops().files[s.fileNamed(named)].Digest
		}
		body = fmt.Sprintf("  kind: %s\n  %s:\n    operation: %s\n    digest: %s\n", kind, kind, named, digest)
		if kind == "resume" {
			body += fmt.Sprintf("    pause: %s\n", cmp.Or(options["pause"], "1"))
		}
	case "etcd-backup":
		body = fmt.Sprintf("  kind: etcd-backup\n  etcdBackup:\n    backupRef:\n      name: %s\n", arguments[2])
	case "bootstrap":
		body = fmt.Sprintf("  kind: bootstrap\n  bootstrap:\n    machineRef: {name: %s, uuid: %s}\n    confirm: prod\n", arguments[2], s.Drive.Model.Nodes[arguments[2]].UUID)
	default: // reboot w-1
		uuid := options["uuid"]
		if node := s.Drive.Model.Nodes[arguments[2]]; node != nil && uuid == "" {
			uuid = node.UUID
		}
		body = fleettest.NodeAction(arguments[2], uuid, kind)
	}
	created, life := s.Drive.Model.Now, time.Hour
	if ahead := options["ahead"]; ahead != "" {
		created = created.Add(length(s.T, ahead))
	}
	if options["life"] != "" {
		life = length(s.T, options["life"])
	}
	text := OperationText(name, cmp.Or(options["id"], "1f3a9c0d2b4e6f78"), created, life, body)
	if cluster := options["cluster"]; cluster != "" {
		text = strings.Replace(text, "    name: prod\n", "    name: "+cluster+"\n", 1)
	}
	f := core.Submitted{Source: cmp.Or(options["source"], core.SourceGit), File: s.fileNamed(cmp.Or(options["as"], name)), Data: []byte(text),
		Digest: operation.Digest([]byte(text)), ExpiresAt: created.Add(life)}
	if arguments[1] == "resume" || arguments[1] == "cancel" {
		f.Kind = schema.OperationKind(arguments[1])
	}
	if read, refusal := operation.Read(f.File, f.Data); refusal == nil {
		f.Spec = &read.Spec
	}
	f.Signature = s.signature(text, options)
	s.ops().files[f.File] = f
	s.ops().commit++
}

func (s *Story) signature(text string, options map[string]string) []byte {
	by := options["by"]
	if by == "" {
		return nil
	}
	signature, err := operation.Sign([]byte(text), cmp.Or(options["namespace"], "ichor-operation@prod"), keyOf(by))
	require.NoError(s.T, err)
	return signature
}

// Forge changes an operation in the state as somebody could who holds the cluster's secrets.
func (s *Story) Forge(name string, options map[string]string) {
	s.Drive.State = core.CloneState(s.Drive.State)
	op := OperationNamed(s.Drive.State, name)
	if op != nil && op.AcceptedAt.IsZero() {
		s.Drive.State.Operations = slices.DeleteFunc(s.Drive.State.Operations, func(o *clusterstate.OperationState) bool { return o == op })
		op = nil
	}
	if op == nil { // it was never accepted: its file is put there as if it had been
		f := s.ops().files[s.fileNamed(name)]
		op = &clusterstate.OperationState{Name: name, Digest: f.Digest, Source: core.SourceGit, File: f.File, Data: string(f.Data), Signature: string(f.Signature),
			AcceptedAt: s.Drive.Model.Now, JudgedAt: s.Drive.Model.Now, FirstSeen: s.Drive.Model.Now, ExpiresAt: f.ExpiresAt}
		s.Drive.State.Operations = append(s.Drive.State.Operations, op)
	}
	op.Phase, op.Once, op.OnceNonce = clusterstate.OperationPhase(options["phase"]), true, "forged"
	if options["judged"] == "now" { // as if the writer that is at work had verified it
		op.JudgedEpoch = s.Drive.State.Writer.Epoch
	}
	if options["from"] != "" {
		op.Data = strings.ReplaceAll(op.Data, options["from"], options["to"])
	}
	if options["digest"] == "new" {
		op.Digest = operation.Digest([]byte(op.Data))
	}
	s.Drive.State.Lock = &clusterstate.Lock{Holder: core.OperationLock(op.Digest), Reason: diag.New("forged"), Since: core.Stamp(s.Drive.Model.Now)}
}

// showOperations prints the operations of which there is news, and who has the lock.
func (s *Story) showOperations() {
	said := map[string]bool{}
	for _, op := range s.Drive.State.Operations {
		line := fmt.Sprintf("%s %s", op.Name, op.Phase)
		if op.Step != "" {
			line += " at " + op.Step
		}
		if op.Pause > 0 {
			line += fmt.Sprintf(" pause %d", op.Pause)
		}
		if op.Refusal != "" {
			line += fmt.Sprintf(" (%s)", op.Refusal)
		}
		line += ": " + display.Text(op.Message)
		if said[line] = true; !s.ops().said[line] {
			fmt.Fprintln(&s.Out, line)
		}
	}
	s.ops().said = said
	if l := s.Drive.State.Lock; l != nil {
		fmt.Fprintf(&s.Out, "locked by %s: %s\n", s.holderOf(l), display.Text(l.Reason))
	}
	if n := s.Drive.State.RefusedMore; n > 0 {
		fmt.Fprintf(&s.Out, "%d more are refused\n", n)
	}
}

func (s *Story) holderOf(l *clusterstate.Lock) string {
	for _, op := range s.Drive.State.Operations {
		if core.OperationLock(op.Digest) == l.Holder {
			return op.Name
		}
	}
	return l.Holder
}
