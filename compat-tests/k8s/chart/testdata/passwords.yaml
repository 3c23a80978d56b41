# Without the cluster, the chart generates no password.
auth:
  users: {admin: secret}
  existingNodeSecret: nodes
