# Applies namePrefix and nameSuffix to the annotations and to the Roles that name the same Lease or Service.
# Two copies of an application then have separate elections, if the election has the name of a workload.
nameReference:
  - kind: Deployment
    fieldSpecs:
      - {path: spec/template/metadata/annotations/election-agent\/election}
      - {kind: Role, path: rules/resourceNames}
  - kind: StatefulSet
    fieldSpecs:
      - {path: spec/template/metadata/annotations/election-agent\/election}
      - {kind: Role, path: rules/resourceNames}
  - kind: Service
    fieldSpecs:
      - {path: spec/template/metadata/annotations/election-agent\/service}
      - {kind: Role, path: rules/resourceNames}
