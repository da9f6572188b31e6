"""The admission plugins OwnerReferencesPermissionEnforcement and ResourceQuota, with kube-apiserver's messages."""
from .objects import ApiError

LEASE_COUNT = "count/leases.coordination.k8s.io"


def check_owner_change(resource, old, new, may_delete):
    before, after = (o.get("metadata", {}).get("ownerReferences") or [] for o in (old, new))
    if before != after and not may_delete:
        raise ApiError(403, "Forbidden", f'{resource.qualified} "{old["metadata"]["name"]}" is forbidden: '
                       "cannot set an ownerRef on a resource you can't delete: , <nil>")


def check_lease_quota(resource, name, used, limit):
    if resource.kind == "Lease" and used >= limit:
        raise ApiError(403, "Forbidden", f'{resource.qualified} "{name}" is forbidden: exceeded quota: leases, '
                       f"requested: {LEASE_COUNT}=1, used: {LEASE_COUNT}={used}, limited: {LEASE_COUNT}={limit}")
