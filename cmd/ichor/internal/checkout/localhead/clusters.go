package localhead

// Clusters returns the IDs of the clusters that HEAD declares, by name. h may be nil.
func (h *Head) Clusters() map[string]string {
	if h == nil {
		return nil
	}
	fleet, _ := h.checkout.FleetAt(h.revision, "")
	ids := map[string]string{}
	for _, c := range fleet.Clusters {
		ids[c.Metadata.Name] = c.Spec.ID
	}
	return ids
}
