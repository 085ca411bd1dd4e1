package validate

import (
	"fmt"
	"reflect"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"github.com/robfig/cron/v3"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
)

// library declares the functions of rules, beside CEL's own and the extensions. docs/fields.md#policy describes each.
type library struct {
	set      *typeSet
	releases releases
}

// ProgramOptions implements cel.Library.
func (l *library) ProgramOptions() []cel.ProgramOption { return nil }

// CompileOptions implements cel.Library.
func (l *library) CompileOptions() []cel.EnvOption {
	options := l.machines()
	options = append(options, l.fleet()...)
	options = append(options, l.texts()...)
	options = append(options, semverFunctions()...)
	options = append(options, releaseFunctions(l.releases)...)
	options = append(options, networkFunctions()...)
	options = append(options, l.operations()...)
	return append(options, cronFunctions()...)
}

// machines declares what is asked of lists of machines.
func (l *library) machines() []cel.EnvOption {
	machine := l.set.celType(reflect.TypeFor[schema.TalosMachine]())
	cluster := l.set.celType(reflect.TypeFor[schema.TalosCluster]())
	machines := types.NewListType(machine)
	operations := types.NewListType(l.set.celType(reflect.TypeFor[schema.TalosOperation]()))
	return []cel.EnvOption{
		cel.Function("installer", cel.Overload("installer_cluster_machine",
			[]*cel.Type{cluster, machine}, types.StringType,
			ofMachine(func(c *schema.TalosCluster, m *schema.TalosMachine) ref.Val {
				return types.String(c.Spec.Target(m.Spec).Image)
			}))),
		cel.Function("neededWithout", cel.Overload("needed_without_cluster_machine", []*cel.Type{cluster, machine}, types.IntType,
			ofMachine(func(c *schema.TalosCluster, m *schema.TalosMachine) ref.Val {
				return types.Int(ControlPlanesNeededWithout(c, m))
			}))),
		cel.Function("approved", cel.Overload("approved_machines_role", []*cel.Type{machines, types.StringType}, machines,
			binary(func(of *list, name types.String) ref.Val {
				return of.approvedAs(schema.Role(name)).val()
			}))),
		cel.Function("staying", cel.Overload("staying_machines_operations", []*cel.Type{machines, operations}, machines,
			binary(func(of, removals *list) ref.Val {
				return of.stayingDespite(removals).val()
			}))),
		cel.Function("removing", cel.Overload("removing_operations_machine", []*cel.Type{operations, machine}, types.BoolType,
			binary(func(of *list, o *object) ref.Val {
				return types.Bool(of.removing(o))
			}))),
	}
}

// ofMachine binds a function of a cluster and a machine.
func ofMachine(answer func(*schema.TalosCluster, *schema.TalosMachine) ref.Val) cel.OverloadOpt {
	return cel.BinaryBinding(func(cluster, machine ref.Val) ref.Val {
		if isObject(cluster) && isObject(machine) {
			c, isCluster := cluster.(*object).native().(*schema.TalosCluster)
			m, isMachine := machine.(*object).native().(*schema.TalosMachine)
			if isCluster && isMachine {
				return answer(c, m)
			}
		}
		return types.MaybeNoSuchOverloadErr(cluster)
	})
}

// fleet declares what is asked of the whole repository.
func (l *library) fleet() []cel.EnvOption {
	machines := types.NewListType(l.set.celType(reflect.TypeFor[schema.TalosMachine]()))
	byText := func(name string, result *types.Type, answer func(*fleet, string) ref.Val) cel.EnvOption {
		return cel.Function(name, cel.MemberOverload("fleet_"+name, []*cel.Type{fleetType(), types.StringType}, result,
			binary(func(f *fleet, s types.String) ref.Val {
				return answer(f, string(s))
			})))
	}
	rivals := []cel.FunctionOpt{}
	for _, kind := range l.kinds() {
		rivals = append(rivals, cel.MemberOverload("fleet_rivals_"+kind.TypeName(),
			[]*cel.Type{fleetType(), types.StringType, kind}, types.NewListType(kind),
			cel.FunctionBinding(func(args ...ref.Val) ref.Val {
				f, ok := args[0].(*fleet)
				field, isText := args[1].(types.String)
				self, isObject := args[2].(*object)
				if !ok || !isText || !isObject {
					return types.MaybeNoSuchOverloadErr(args[0])
				}
				return f.rivals(string(field), self).val()
			})))
	}
	return []cel.EnvOption{
		cel.Function("rivals", rivals...),
		cel.Function("inside", cel.MemberOverload("fleet_inside_string_string",
			[]*cel.Type{fleetType(), types.StringType, types.StringType}, types.StringType,
			cel.FunctionBinding(func(args ...ref.Val) ref.Val {
				f, ok := args[0].(*fleet)
				endpoint, isText := args[1].(types.String)
				cluster, isName := args[2].(types.String)
				if !ok || !isText || !isName {
					return types.MaybeNoSuchOverloadErr(args[0])
				}
				return types.String(f.new.insideOf(string(endpoint), string(cluster)))
			}))),
		byText("hasCluster", types.BoolType, func(f *fleet, name string) ref.Val { return types.Bool(f.hasCluster(name)) }),
		byText("followsItself", types.BoolType, func(f *fleet, name string) ref.Val { return types.Bool(f.followsItself(name)) }),
		byText("renamedTo", types.StringType, func(f *fleet, name string) ref.Val { return types.String(f.renamedTo(name)) }),
		byText("machinesWithUUID", machines, func(f *fleet, uuid string) ref.Val { return f.new.withUUID(uuid).val() }),
		byText(oldMachinesWithUUID, machines, func(f *fleet, uuid string) ref.Val { return f.old.withUUID(uuid).val() }),
	}
}

const oldMachinesWithUUID = "oldMachinesWithUUID"

func (l *library) kinds() []*types.Type {
	return []*types.Type{
		l.set.celType(reflect.TypeFor[schema.TalosCluster]()), l.set.celType(reflect.TypeFor[schema.TalosMachine]()),
		l.set.celType(reflect.TypeFor[schema.TalosEtcdBackup]()), l.set.celType(reflect.TypeFor[schema.TalosOperation]()),
		l.set.celType(reflect.TypeFor[schema.Policy]()),
	}
}

// texts declares what messages are made with.
func (l *library) texts() []cel.EnvOption {
	var names, files []cel.FunctionOpt
	for _, kind := range l.kinds() {
		names = append(names, cel.Overload("names_list_"+kind.TypeName(), []*cel.Type{types.NewListType(kind)}, types.StringType,
			unary(func(of *list) ref.Val {
				return types.String(nameAll(of.objects))
			})))
		files = append(files, cel.Overload("file_"+kind.TypeName(), []*cel.Type{kind}, types.StringType,
			cel.UnaryBinding(func(of ref.Val) ref.Val {
				o, ok := of.(*object)
				if !ok || o.source == nil {
					return types.MaybeNoSuchOverloadErr(of)
				}
				return types.String(o.source.File)
			})))
	}
	return []cel.EnvOption{
		cel.Function("names", names...),
		cel.Function("file", files...),
		cel.Function("counted", cel.Overload("counted_int_string", []*cel.Type{types.IntType, types.StringType}, types.StringType,
			binary(func(n types.Int, word types.String) ref.Val {
				return types.String(counted(int(n), string(word)))
			}))),
	}
}

// counted gives "no workers", "1 worker", "3 workers".
func counted(n int, noun string) string {
	if n == 0 {
		return "no " + noun + "s"
	}
	return plural.Count(n, noun)
}

// maxNames bounds how many names a message lists.
const maxNames = 10

// nameAll gives "cp-1", "cp-1 and cp-2", "cp-1, cp-2 and cp-3"; of many the first ones and how many more there are.
func nameAll(objects []*object) string {
	names := xslices.Map(objects, func(o *object) string { return o.name })
	if more := len(names) - maxNames; more > 1 {
		names = append(names[:maxNames], fmt.Sprintf("%d more", more))
	}
	if len(names) == 0 {
		return "none"
	}
	return plural.Join(names, "and")
}

// cronFunctions declares schedules: five fields, in UTC.
func cronFunctions() []cel.EnvOption {
	return []cel.EnvOption{
		cel.Function("isCron", cel.Overload("is_cron_string", []*cel.Type{types.StringType}, types.BoolType,
			unary(func(s types.String) ref.Val {
				_, err := parseCron(string(s))
				return types.Bool(err == nil)
			}))),
		cel.Function("nextCron", cel.Overload("next_cron_string_timestamp",
			[]*cel.Type{types.StringType, types.TimestampType}, types.TimestampType,
			binary(func(s types.String, t types.Timestamp) ref.Val {
				schedule, err := parseCron(string(s))
				if err != nil {
					return types.NewErr("%v", err)
				}
				next := schedule.Next(t.UTC())
				if next.IsZero() {
					return types.NewErr("the schedule %q never matches a date", string(s))
				}
				return types.Timestamp{Time: next}
			}))),
		cel.Function("alwaysOpen", cel.Overload("always_open_string_duration",
			[]*cel.Type{types.StringType, types.DurationType}, types.BoolType,
			binary(func(s types.String, d types.Duration) ref.Val {
				schedule, err := parseCron(string(s))
				if err != nil {
					return types.WrapErr(err)
				}
				return types.Bool(alwaysOpen(schedule, d.Duration))
			}))),
	}
}

const (
	// mostOpenings and yearsAhead bound how far alwaysOpen looks: over a leap day, and over a week of minutes.
	mostOpenings = 11_000
	yearsAhead   = 9
)

// alwaysOpen says whether a window that opens by a schedule is open again whenever it would close.
func alwaysOpen(schedule cron.Schedule, duration time.Duration) bool {
	opened := schedule.Next(time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC))
	last := opened.AddDate(yearsAhead, 0, 0)
	for range mostOpenings {
		next := schedule.Next(opened)
		if next.IsZero() || next.Sub(opened) > duration {
			return false
		}
		if next.After(last) {
			return true
		}
		opened = next
	}
	return true
}

// parseCron reads the schedule that a rule gives.
func parseCron(text string) (cron.Schedule, error) {
	schedule, err := schema.ParseCron(text)
	if err != nil {
		return nil, fmt.Errorf("%q is not a five-field cron schedule in UTC, such as \"0 2 * * SAT\": %w", text, err)
	}
	return schedule, nil
}

var _ traits.Lister = (*listValue)(nil)
