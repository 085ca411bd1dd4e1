package ui

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/spelling"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

// Choice is an action with the options that the user chose in its dialog.
type Choice struct {
	// Request has only Cluster and Target if the choice is an approval.
	Request runop.Request

	action *action
}

// option is a field in a dialog. A checkbox has no choices.
type option struct {
	Name, Label, Help string
	Choices           []string
	Override          bool
	// value returns a *bool or *string in the request.
	value func(*runop.Request) any
}

// optionTexts has the wording for options of operation types. One that is missing gets the name
// and help of its flag.
var optionTexts = map[string]option{
	"skipDrain":        {Label: "Skip the drain", Help: "Pods stop with the machine, and PodDisruptionBudgets are ignored."},
	"skipGates":        {Label: "Skip health gates", Help: "Storage checks are skipped too. Checks of etcd still apply."},
	"allowLeader":      {Label: "Allow on the leader", Help: "Writes pause while the leader is defragmented."},
	"allowCorrupt":     {Label: "Also disarm CORRUPT", Help: "Only after the corrupt member has been replaced."},
	"allowDowngrade":   {Label: "Allow a downgrade", Help: "By at most one minor version."},
	"bootEntryChecked": {Label: "The running system is the default boot entry", Help: "Needed after a failed boot. Otherwise the install overwrites the running system."},
	"gone":             {Label: "The machine is permanently off", Help: "Remove only its etcd member and its Node."},
	"eraseSystemDisk":  {Label: "Erase the whole system disk", Help: "Talos and the user volumes on that disk are lost. The machine then needs other boot media."},
	"service":          {Label: "Service", Choices: []string{"kubelet"}},
	"then":             {Label: "After the wipe", Choices: []string{"powerOff", "reboot"}},
}

var choiceLabels = map[string]string{
	"powerOff": "Power off", "reboot": "Reboot into maintenance mode",
}

func choiceLabel(choice string) string { return cmp.Or(choiceLabels[choice], choice) }

// derivedOptions come from the state or Git, so dialogs do not ask for them.
var derivedOptions = []string{"digest", "pause", "image"}

// restoreOptions are not in the table of operation types.
var restoreOptions = []option{{
	Name: "acceptOlder", Label: "Allow an older snapshot", Help: "Needed if it is from before a CA rotation, or more than one Kubernetes minor version behind.",
	value: func(r *runop.Request) any { return &r.Restore.AcceptOlder },
}}

func (a *action) options() (options []option) {
	if a.kind == schema.OperationEtcdRestore {
		return restoreOptions
	}
	for _, o := range a.operationType().Options {
		if slices.Contains(derivedOptions, o.Field) {
			continue
		}
		text := optionTexts[o.Field]
		options = append(options, option{
			Name: o.Field, Label: cmp.Or(text.Label, flagName(o.Field)), Help: text.Help, Choices: text.Choices, Override: o.Override,
			value: func(r *runop.Request) any { return r.Option(o) },
		})
		if text.Label == "" {
			options[len(options)-1].Help = o.Help
		}
	}
	return options
}

var validDigest = regexp.MustCompile(`^([0-9a-f]{64})?$`)

// ParseChoice reads the form of an action's dialog.
func ParseChoice(cluster, id string, form url.Values) (Choice, error) {
	a := actionByID(id)
	if a == nil {
		return Choice{}, fmt.Errorf("unknown action %q", id)
	}
	c := Choice{action: a, Request: runop.Request{
		Kind: a.kind, Action: a.operationType().Action, Cluster: cluster, Reason: strings.TrimSpace(form.Get("reason")),
	}}
	r := &c.Request
	names := []string{cluster}
	switch {
	case a.kind == schema.OperationEtcdRestore:
		r.Target, r.Restore.Snapshot.Name, _ = strings.Cut(form.Get("snapshot"), "/")
		if _, ok := backup.ParseName(r.Restore.Snapshot.Name); !ok {
			return Choice{}, errors.New("choose a snapshot")
		}
		r.Restore.Without = form["without"]
		names = append(append(names, r.Target), r.Restore.Without...)
	case a.on != schema.TargetCluster:
		r.Target = form.Get("target")
		names = append(names, r.Target)
	}
	if n := slices.IndexFunc(names, func(name string) bool { return !ValidName(name) }); n >= 0 {
		return Choice{}, fmt.Errorf("%q is not a valid name", names[n])
	}
	if a.on == schema.TargetOperation {
		if r.Digest = form.Get("digest"); !validDigest.MatchString(r.Digest) {
			return Choice{}, fmt.Errorf("%q is not a SHA-256 digest", r.Digest)
		}
	}
	for _, o := range a.options() {
		given := form.Get(o.Name)
		if len(o.Choices) > 0 {
			if given = cmp.Or(given, o.Choices[0]); !slices.Contains(o.Choices, given) {
				return Choice{}, fmt.Errorf("%s must be one of %s", o.Name, strings.Join(o.Choices, ", "))
			}
		}
		switch value := o.value(r).(type) {
		case *bool:
			*value = given != ""
		case *string:
			*value = given
		}
	}
	if r.Gone { // The machine is not wiped, so nothing follows the wipe.
		r.Then = ""
		r.EraseSystemDisk = false
	}
	return c, nil
}

// IsApproval reports whether the choice is to approve a machine, and not an operation.
func (c Choice) IsApproval() bool { return c.action.id == approveID }

// Title describes the choice, as in "Reboot w-1".
func (c Choice) Title(cluster *status.ClusterStatus) string {
	return c.action.titleFor(cluster, c.Request.Target)
}

// Confirmation returns the name that the user must type, or "".
func (c Choice) Confirmation() string {
	if c.action.typeName {
		return c.Request.Target
	}
	return c.Request.Type().Confirmation(c.Request.Cluster, c.Request.Target)
}

// Command returns the equivalent shell command. It omits --confirm, so that the command asks.
func (c Choice) Command() string {
	r := c.Request
	words := []string{"ichor", spelling.Of(r.Type()), r.Target, r.Service, "--cluster", r.Cluster}
	switch {
	case c.IsApproval():
		words = []string{"ichor", "approve", r.Target, "--cluster", r.Cluster, "--push"}
	case r.Kind == schema.OperationEtcdRestore:
		words = []string{"ichor", spelling.Of(r.Type()), "--cluster", r.Cluster, "--backup", r.Target}
	case c.action.on == schema.TargetCluster:
		words = []string{"ichor", spelling.Of(r.Type()), r.Cluster}
	}
	r.Service = "" // It is an argument.
	add := func(flag, value string) {
		if value != "" {
			words = append(words, flag, shellQuote(value))
		}
	}
	add("--snapshot", r.Restore.Snapshot.Name)
	for _, name := range r.Restore.Without {
		add("--without", name)
	}
	for _, o := range c.action.options() {
		switch value := o.value(&r).(type) {
		case *bool:
			if *value {
				words = append(words, flagName(o.Name))
			}
		case *string:
			add(flagName(o.Name), *value)
		}
	}
	if !c.IsApproval() {
		add("--reason", r.Reason)
	}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

var (
	capital   = regexp.MustCompile(`[A-Z]`)
	plainWord = regexp.MustCompile(`^[\w.-]+$`)
)

// flagName turns skipDrain into --skip-drain.
func flagName(field string) string {
	return "--" + strings.ToLower(capital.ReplaceAllString(field, "-$0"))
}

func shellQuote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
