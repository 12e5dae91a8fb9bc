# Added to values.yaml, these values make the cluster secure.
security: {enabled: true}
users: [{name: shop, secret: shop, produce: [orders], consume: [orders], groups: [readers]}]
