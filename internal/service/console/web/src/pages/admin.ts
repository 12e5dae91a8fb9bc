// These pages are opened less often, mostly by administrators. They are loaded together when one of them is opened.

export { Access, UserPage } from './access'
export { ApplicationPage } from './application'
export { Audit } from './audit'
export { LinkPage } from './link'
export { Links } from './links'
export { QuotasPage } from './quotas'
export { TopPage } from './top'
export { Transactions } from './transactions'
export { TrashPage } from './trash'
