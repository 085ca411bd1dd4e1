//go:build !unit

package talos_test

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/siderolabs/talos/pkg/machinery/redactable"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"ichor.maesh.dev/test/talossim/apid"
)

// These tables list all that Ichor asks of Talos, each with the weakest role that it uses for that.
// docs/dev/new-release.md says what to do when a test here fails.

// rolesComparedWith is the Talos whose roles the simulator has. The machinery does not have the roles of calls.
const rolesComparedWith = "v1.15.0"

// redactedReader is a reader that needs only to know that the resource exists.
const redactedReader role.Role = "os:reader, redacted"

var usedResources = map[role.Role][]meta.ResourceWithRD{
	role.Reader: {
		&block.Device{}, &block.DiscoveredVolume{}, &block.Disk{}, &block.MountStatus{}, &block.SystemDisk{}, &block.VolumeStatus{},
		&cluster.Identity{}, &cluster.Member{},
		&config.MachineType{},
		&etcd.MembershipStatus{}, &etcd.PKIStatus{}, &etcd.ServiceSpec{},
		&hardware.SystemInformation{},
		&k8s.Endpoint{}, &k8s.Nodename{}, &k8s.NodeStatus{}, &k8s.StaticPodStatus{},
		&network.AddressStatus{}, &network.HostnameStatus{}, &network.LinkStatus{}, &network.NodeAddress{}, &network.TimeServerStatus{},
		&runtime.BootedEntry{}, &runtime.ExtensionStatus{}, &runtime.KernelCmdline{}, &runtime.KernelParamStatus{}, &runtime.MachineStatus{},
		&runtime.PlatformMetadata{}, &runtime.SecurityState{}, &runtime.UnattendedInstallStatus{}, &runtime.Version{},
		&timeres.Status{},
	},
	redactedReader: {&runtime.MetaKey{}},
	role.Admin: {
		&config.MachineConfig{},
		&k8s.APIServerConfig{}, &k8s.ControllerManagerConfig{}, &k8s.KubeletSpec{}, &k8s.Manifest{}, &k8s.SchedulerConfig{},
		&k8s.SecretsStatus{}, &k8s.StaticPod{},
	},
}

// readUndecoded are the resources that the client requests without get or list.
var readUndecoded = []string{"config.MachineConfig", "k8s.APIServerConfig", "k8s.ControllerManagerConfig", "k8s.SchedulerConfig"}

var usedCalls = map[role.Role]map[string]string{
	role.Reader: {
		"machine.MachineService": "Containers Dmesg EtcdAlarmList EtcdMemberList EtcdStatus Events ImageList List Logs LogsContainers Netstat ServiceList Version",
		"machine.ImageService":   "List",
		"storage.StorageService": "BlockDeviceWipe", // In maintenance mode.
	},
	role.EtcdBackup: {"machine.MachineService": "EtcdSnapshot"},
	role.Operator: {
		"machine.MachineService": "ImagePull PacketCapture",
		"machine.ImageService":   "Pull",
		"time.TimeService":       "TimeCheck",
	},
	role.Admin: {
		"machine.MachineService": "ApplyConfiguration Bootstrap EtcdAlarmDisarm EtcdDefragment EtcdForfeitLeadership EtcdLeaveCluster " +
			"EtcdRecover EtcdRemoveMemberByID Read Reboot Reset ServiceRestart Shutdown Upgrade",
		"machine.ImageService":     "Remove",
		"machine.LifecycleService": "Upgrade",
	},
}

// removedIn has the release that removes each deprecated call.
var removedIn = map[string]string{
	"machine.MachineService.ImageList": "v1.18",
	"machine.MachineService.ImagePull": "v1.18",
	"machine.MachineService.Upgrade":   "v1.18",
}

// matchesInSource returns the submatches of a pattern in the client's source.
func matchesInSource(t *testing.T, pattern string) (found [][]string) {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		found = append(found, regexp.MustCompile(pattern).FindAllStringSubmatch(string(source), -1)...)
	}
	return found
}

// specName finds the package and the name of a resource in its Go type, which may be generic.
var specName = regexp.MustCompile(`(\w+)\.(\w+?)(?:Extension\])?$`)

func TestAccess_Resources(t *testing.T) {
	var listed []string
	for used, resources := range usedResources {
		for _, r := range resources {
			definition := r.ResourceDefinition()
			name := specName.FindStringSubmatch(fmt.Sprintf("%T", r))
			require.NotNil(t, name, "%T", r)
			listed = append(listed, name[1]+"."+name[2])
			switch used {
			case role.Reader:
				require.Equal(t, meta.NonSensitive, definition.Sensitivity, "%s now needs os:admin", definition.Type)
			case redactedReader:
				require.True(t, redactable.IsRedactable(definition.Type), "%s now needs os:admin", definition.Type)
			}
		}
	}
	read := map[string]bool{}
	for _, match := range matchesInSource(t, `\b(?:get|list)\[\*(\w+?)(?:res)?\.(\w+)\]`) {
		read[match[1]+"."+match[2]] = true
	}
	require.ElementsMatch(t, slices.Concat(slices.Collect(maps.Keys(read)), readUndecoded), listed, "the source (A) and usedResources (B)")
}

func TestAccess_Calls(t *testing.T) {
	require.Equal(t, rolesComparedWith, gendata.VersionTag, "compare the roles of calls between these tags, and update the simulator's")
	var listed []string
	for used, services := range usedCalls {
		for service, methods := range services {
			for method := range strings.FieldsSeq(methods) {
				name := service + "." + method
				listed = append(listed, strings.TrimPrefix(path.Ext(service), ".")+"."+method)
				descriptor, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
				require.NoError(t, err, name)
				require.Equal(t, removedIn[name], proto.GetExtension(descriptor.Options(), common.E_RemoveDeprecatedMethod), "the removal of %s", name)
				require.True(t, apid.Allowed(rolesComparedWith, "/"+service+"/"+method).Includes(used), "%s may not call %s", used, name)
			}
		}
	}
	called := map[string]bool{}
	for _, match := range matchesInSource(t, `(?:\.machine|New(\w+Service)Client\([\w.]+\))\.([A-Z]\w+)`) {
		service := match[1]
		if service == "" {
			service = "MachineService"
		}
		called[service+"."+match[2]] = true
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(called)), listed, "the source (A) and usedCalls (B)")
}
