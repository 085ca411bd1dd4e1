package validate

import (
	"reflect"

	"cel.dev/cel-go/common/types/ref"

	"ichor.maesh.dev/internal/limit/celbound"
	"ichor.maesh.dev/schema"
)

// Weight counts what an object holds, once.
func (o *object) Weight() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.weight == 0 {
		o.weight = reflectWeight(o.value)
	}
	return o.weight
}

func reflectWeight(v reflect.Value) uint64 {
	switch v.Kind() {
	case reflect.String:
		return uint64(v.Len()) + 1
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return 1
		}
		return reflectWeight(v.Elem())
	case reflect.Struct:
		total := uint64(1)
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() && v.Type().Field(i).Tag.Get("json") != "-" {
				total += reflectWeight(v.Field(i))
			}
		}
		return total
	case reflect.Slice:
		total := uint64(1)
		for i := range v.Len() {
			total += reflectWeight(v.Index(i))
		}
		return total
	case reflect.Map:
		total := uint64(1)
		for it := v.MapRange(); it.Next(); {
			total += reflectWeight(it.Key()) + reflectWeight(it.Value())
		}
		return total
	}
	return 1
}

// workCosts counts the cost of what CEL takes for a single step and isn't.
type workCosts struct{}

// CallCost implements interpreter.ActualCostEstimator.
func (workCosts) CallCost(function, _ string, args []ref.Val, _ ref.Val) *uint64 {
	cost, known := callSteps[function]
	switch function {
	case "overlapping":
		cost, known = celbound.Pairwise(args[0]), true
	case "digest":
		cost, known = digestSteps(args), true
	}
	if !known {
		return celbound.Costs{}.CallCost(function, "", args, nil)
	}
	return &cost
}

// callSteps is what a call of a function takes in steps, as measured: a step is some 0.4 µs.
var callSteps = map[string]uint64{
	"alwaysOpen": 1500, "nextCron": 80, "isCron": 20, "upgradeProblem": 40, "inside": 40, "networkOf": 40,
	"rivals": 25, "machinesWithUUID": 15, oldMachinesWithUUID: 15, "targets": 15,
	"cidr": 5, "isCIDR": 5, "ip": 5, "isIP": 5, "semver": 5, "isSemver": 5, "matches": 10,
}

// digestSteps is what it takes to hash an operation's file.
func digestSteps(args []ref.Val) uint64 {
	if o, ok := args[0].(*object); ok {
		if op, ok := o.native().(*schema.TalosOperation); ok {
			return uint64(len(op.Raw))/100 + 5
		}
	}
	return 1
}
