INSERT INTO `config_info` (`data_id`, `group_id`, `content`, `tenant_id`, `type`)
VALUES ('orders.yaml', 'DEFAULT_GROUP', 'currency: CNY\n', '', 'yaml');
