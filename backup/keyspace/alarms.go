package keyspace

import (
	"fmt"
	"slices"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// alarmBucket has one key for each active alarm.
const alarmBucket = "alarm"

// Alarm is an etcd alarm that a database records. An etcd that starts from it refuses writes.
type Alarm struct {
	// Member is the ID of the member that it names, or zero for the whole cluster.
	Member uint64 `json:"member,omitempty"`
	// Corrupt tells a CORRUPT alarm from NOSPACE.
	Corrupt bool `json:"corrupt,omitempty"`
}

// CorruptionWarning returns the warning that a plan shows if the database has a CORRUPT alarm, or "".
func (c Counts) CorruptionWarning() string {
	if !slices.ContainsFunc(c.Alarms, func(a Alarm) bool { return a.Corrupt }) {
		return ""
	}
	return "etcd had a CORRUPT alarm when this snapshot was taken; the restore clears the alarm, but does not repair damaged data"
}

func readAlarms(tx *bbolt.Tx) (alarms []Alarm, err error) {
	bucket := tx.Bucket([]byte(alarmBucket))
	if bucket == nil {
		return nil, nil
	}
	err = bucket.ForEach(func(key, _ []byte) error {
		var alarm etcdserverpb.AlarmMember
		if err := alarm.Unmarshal(key); err != nil {
			return fmt.Errorf("the database has an invalid alarm: %w", err)
		}
		alarms = append(alarms, Alarm{Member: alarm.MemberID, Corrupt: alarm.Alarm == etcdserverpb.AlarmType_CORRUPT})
		return nil
	})
	return alarms, err
}
